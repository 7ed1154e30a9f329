# shellcheck shell=bash
# Gives the shell that follows the guide to production its machines, and stops their nodes when it ends.

here="$(realpath "$(dirname "${BASH_SOURCE[0]}")")"
SKEP_BIN="$(realpath "$(command -v skep)")"
export SKEP_BIN MACHINES="$PWD/machines" PATH="$here/bin:$PATH"
ln -s "$here/../../deploy" deploy

stop_machines() {
    [ $? = 0 ] || tail -n 5 "$MACHINES"/*/run/skep.log || true
    for machine in "$MACHINES"/127.*; do
        ssh "root@${machine##*/}" systemctl stop skep &
    done
    wait
}
trap stop_machines EXIT
