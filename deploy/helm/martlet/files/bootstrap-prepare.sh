#!/bin/sh
# Waits for the hosts in the arguments, then writes the manifest of the bootstrap record.
set -eu
for host in "$@"; do
    until martlet health --live --connect "$host:7081"; do sleep 1; done
done
# An existing record is applied unchanged. If RECORDED is out of date, the API server refuses to change the record.
cat >/work/record.yaml <<END
apiVersion: v1
kind: ConfigMap
metadata: {name: "$RECORD"}
immutable: true
data: {attempt: "${RECORDED:-$ATTEMPT}"}
END
