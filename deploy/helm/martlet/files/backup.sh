#!/bin/sh
# usage: backup.sh take OPTION...   takes a backup into $DIRECTORY; the options are those of `martlet backup`
#        backup.sh upload           copies it from there to the rclone path $REMOTE
# A backup gets its final name only once it is verified. Only then are all but the latest $KEEP deleted.
set -eu
export LC_ALL=C
cd "$DIRECTORY"
pattern="^${PREFIX}_[0-9]{8}T[0-9]{6}Z[.]backup"

# These filter a list of file names.
unfinished() { sed -En "/${pattern}[.]unverified([.]partial)?\$/p"; }
# Counts back from the new backup, so that a wrong clock or a concurrent run can't make it delete that one.
expired() { sed -En "/$pattern\$/p" | sort -r | sed -n "/^$name\$/,\$p" | sed "1,${KEEP}d"; }

take() {
    name=${PREFIX}_$(date -u +%Y%m%dT%H%M%SZ).backup
    for file in $(printf '%s\n' * | unfinished); do rm -v "$file"; done
    martlet backup --quiet --out "$name.unverified" "$@"
    martlet restore --verify "$name.unverified"
    mv -v "$name.unverified" "$name"
    sync .
    for file in $(printf '%s\n' * | expired); do rm -v "$file"; done
}

upload() {
    name=$(echo "$PREFIX"_*.backup)
    stored=$(rclone lsf --files-only "$REMOTE")
    for file in $(echo "$stored" | unfinished); do rclone deletefile -v "$REMOTE/$file"; done
    rclone copyto "$name" "$REMOTE/$name.unverified"
    rclone cat "$REMOTE/$name.unverified" | cmp - "$name"
    rclone moveto "$REMOTE/$name.unverified" "$REMOTE/$name"
    echo "uploaded and verified $name"
    stored=$(rclone lsf --files-only "$REMOTE")
    for file in $(echo "$stored" | expired); do rclone deletefile -v "$REMOTE/$file"; done
}

"$@"
