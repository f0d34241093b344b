#!/bin/sh
# Runs in the first node's container. Only the attempt that created the record may bootstrap.
set -eu
attempt=$1 recorded=$2
if [ "$attempt" = "$recorded" ]; then
    exec martlet cluster init --timeout 600
fi
if martlet cluster status --json | grep -q '"formed":true'; then
    echo "The cluster exists: nothing was changed."
else
    echo "This node reports no cluster, and the bootstrap is never repeated. Check the data volumes." >&2
    echo "To start a new, empty cluster, run 'martlet cluster init' in this node's pod." >&2
    exit 1
fi
