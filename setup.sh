#!/bin/sh
# Sets up a clone: installs the missing Debian packages, and makes .venv with the pinned libraries.
#
#   sh setup.sh                 what `make validate` needs, which runs it first
#   sh setup.sh --all           also what tests, stock Mininet and Dask need; `make test` runs it first
#   sh setup.sh --packages      only names the missing packages, as `testbed setup` does
#
# You can run it again at any time. It only installs what is missing, and takes a fraction of a
# second if nothing is. PYTHON=python3.12 chooses another Python than the system's. Your configuration
# of pip counts, for example its mirrors and certificates.
set -eu

PATH="${PATH:-/usr/local/bin:/usr/bin:/bin}:/usr/sbin:/sbin" # a plain user's lacks nft and tc
export PATH PIP_DISABLE_PIP_VERSION_CHECK=1
root=$(CDPATH='' cd -- "$(dirname -- "$0")" && pwd -P)
cd -- "$root"

say() { printf 'setup: %s\n' "$*" >&2; }
fail() {
    printf 'setup.sh: %s\n' "$*" >&2
    exit 1
}

# Shows that a step goes on, with the newest line of its log: each second in a terminal, and else
# twice a minute. It ends by itself when this script is gone.
show_progress() {
    seconds=0
    while sleep 1 2>/dev/null && kill -0 $$ 2>/dev/null; do
        seconds=$((seconds + 1))
        [ -t 2 ] || [ $((seconds % 30)) -eq 0 ] || continue
        newest=$(tail -n 1 "$log" | tr -cd '[:print:]' | cut -c 1-60)
        if [ -t 2 ]; then
            printf '\r\033[K  %s s  %s' "$seconds" "$newest" >&2
        else
            say "  $seconds s  $newest"
        fi
    done
    rm -f "$log"
}

# step TEXT COMMAND...: shows the command's output only if it fails, and else only what it said
# with "setup:" in front.
step() {
    say "$1"
    shift
    log=$(mktemp)
    show_progress >/dev/null 9<&- &
    progress=$!
    status=0
    "$@" >"$log" 2>&1 || status=$?
    kill "$progress" 2>/dev/null || :
    wait "$progress" 2>/dev/null || :
    ! [ -t 2 ] || printf '\r\033[K' >&2
    if [ "$status" -eq 0 ]; then sed -n '/^setup: /p' "$log"; else cat "$log"; fi >&2
    rm -f "$log"
    return "$status"
}

# For each Debian package: a command that it contains, and what the package is for.
packages() {
    echo "nftables nft counts and drops packets in the routers' kernels"
    [ -n "$all" ] || return 0
    cat <<'LIST'
bridge-utils brctl the bridges of stock Mininet (mn --switch lxbr)
iperf iperf net.iperf() between two hosts
iproute2 tc links, routes and loss by netem
iputils-ping ping pingAll and the command line of a host
mininet mnexec starts commands inside hosts; also mn, without Open vSwitch
net-tools ifconfig how stock Mininet nodes set their addresses
tcpdump tcpdump an independent count of packets, to check the routers' own
LIST
}

# As requires-python in pyproject.toml.
supported="Python 3.11 to 3.14"
is_supported='import sys; sys.exit(not (3, 11) <= sys.version_info < (3, 15))'
is_newer='import sys; print("%d.%d" % sys.version_info[:2]); sys.exit(sys.version_info < (3, 15))'

missing_programs() {
    packages | while read -r package command reason; do
        command -v "$command" >/dev/null 2>&1 || printf '%s %s\n' "$package" "$reason"
    done
}

can_make_venv() {
    "$python" -c 'import ensurepip, venv' 2>/dev/null
}

missing_packages() {
    missing_programs
    if [ -z "$python" ]; then
        echo "python3 $supported runs the testbed"
        echo "python3-venv makes the folder .venv for its libraries"
    elif ! is_ready && ! can_make_venv; then
        echo "python$("$python" -c "$version")-venv makes the folder .venv for its libraries"
    fi
}

# The system's own Python comes first: sudo and mn run that one too.
find_python() {
    for candidate in ${PYTHON:-/usr/bin/python3 python3 python3.14 python3.13 python3.12 python3.11}; do
        if "$candidate" -c "$is_supported" 2>/dev/null; then
            command -v "$candidate"
            return 0
        fi
    done
    return 1
}

all_locks="requirements.lock requirements-dev.lock"
version='import sys; print("%d.%d" % sys.version_info[:2])'
describe='import sys; print(sys.base_prefix, *sys.version_info[:2])'

# A .venv contains absolute paths, and libraries for one version of Python. If the clone was moved or
# the system has another Python now, a new .venv is made. If only the list of libraries has changed,
# the old one is updated, with all libraries if it had all.
is_ready() {
    place="$root $("${python:-false}" -c "$describe")" || return 1
    made_for=
    made_with=
    locks=requirements.lock
    if [ -f .venv/.setup ]; then
        # Former versions installed all libraries, and did not write down which.
        { read -r made_for && read -r made_with && read -r locks; } <.venv/.setup || locks=$all_locks
    fi
    [ -z "$all" ] || locks=$all_locks
    # shellcheck disable=SC2086
    inputs=$(cat $locks pyproject.toml | sha256sum)
    [ "$made_for" = "$place" ] && [ "$made_with" = "$inputs" ] && ! [ -e .venv/.unfinished ]
}

name_packages() {
    names=$(printf '%s\n' "$1" | cut -d ' ' -f 1 | sort -u | tr '\n' ' ')
    names=${names% }
    command="apt-get install --no-install-recommends $names"
    say "missing Debian packages, and what needs them:"
    printf '%s\n' "$1" | while read -r package reason; do say "  $package: $reason"; done
}

apt_get() {
    # Waits for the lock, because a machine often updates itself after it has booted.
    $as_root env DEBIAN_FRONTEND=noninteractive \
        apt-get -q -o DPkg::Lock::Timeout=300 -o Dpkg::Use-Pty=0 "$@"
}

# The package lists are only updated if the packages can't be fetched with those that are here.
# A failed update may not matter, for example if one of several mirrors is broken.
apt_install() {
    apt_get install -y --no-install-recommends --download-only "$@" ||
        apt_get update -o Acquire::Languages=none -o APT::Get::List-Cleanup=false ||
        say "apt-get update failed; trying with the old package lists"
    apt_get install -y --no-install-recommends "$@"
}

# Without these packages, simulations still work.
install_packages() {
    name_packages "$1"
    as_root=
    if ! command -v apt-get >/dev/null; then
        say "no apt-get here; install the programs of these Debian packages: $names"
        return
    elif [ "$(id -u)" -ne 0 ]; then
        # sudo asks for the password now, before the line of progress would hide its question.
        if ! command -v sudo >/dev/null || ! sudo env true; then
            say "packages missing: $names; as root: apt-get update && $command"
            return
        fi
        as_root=sudo
    fi
    # shellcheck disable=SC2086
    step "installing them: ${as_root:+$as_root }$command" apt_install $names ||
        say "packages missing: $names; as root: apt-get update && $command"
}

# Under sudo, the folder .venv belongs to the user who called sudo, if that user may write here.
hand_to_caller() {
    [ "$(id -u)" -eq 0 ] && [ "${SUDO_UID:-0}" -ne 0 ] || return 0
    as_caller="setpriv --reuid $SUDO_UID --regid $SUDO_GID --init-groups"
    # shellcheck disable=SC2086
    $as_caller test -w . || return 0
    home=$(getent passwd "$SUDO_UID" | cut -d : -f 6)
    # shellcheck disable=SC2086
    exec $as_caller env "HOME=$home" sh ./setup.sh $all
}

# An interrupted installation can leave libraries that look complete. Such a .venv is not used again.
is_sound() {
    [ -f .venv/.setup ] && [ "$made_for" != "$place" ] && return 1
    ! [ -e .venv/.unfinished ] && [ -x .venv/bin/python ] &&
        [ "$root $(.venv/bin/python -c "$describe")" = "$place" ]
}

# uv compiles no library, and Python keeps nothing that it compiles if PYTHONDONTWRITEBYTECODE is set or
# .venv is somebody else's. Then each command would take seconds longer. Most modules of the libraries
# are never used, so only these modules and their imports are compiled.
compile() {
    PYTHONDONTWRITEBYTECODE='' .venv/bin/python -c "import $1"
}

compile_libraries() {
    compile "scipy.stats, numba.typed, matplotlib.backends.backend_svg" &
    others=$!
    compile "testbed.cli, testbed.runner.validation.entry, testbed.reports.plots._style, pyarrow.parquet" || return
    # Otherwise each of the processes that run tests would compile these, all at the same time.
    [ -z "$all" ] || compile "pytest, xdist.plugin, hypothesis.strategies, statsmodels.stats.multitest, distributed, paramiko" || return
    wait "$others"
}

make_environment() {
    if [ -e .venv ] && ! [ -w .venv ]; then
        fail ".venv: belongs to $(stat -c %U .venv); remove it first: sudo rm -rf '$root/.venv'"
    fi
    rm -rf .venv-old
    if is_sound; then
        doing="bringing .venv up to date"
    else
        ! [ -e .venv ] || mv .venv .venv-old
        rm -rf .venv-old
        can_make_venv || fail "$python cannot make .venv; install the Debian package python$("$python" -c "$version")-venv"
        doing="making .venv with $python; about 240 MB of libraries to fetch"
        "$python" -m venv --without-pip .venv
        : >.venv/.unfinished
    fi
    # shellcheck disable=SC2086
    if ! step "$doing" .venv/bin/python testbed/_install_venv.py $locks; then
        [ -e .venv/.unfinished ] || fail "some libraries could not be fetched; .venv is unchanged; try again"
        fail "the libraries could not be installed, see above; try again"
    fi
    step "compiling the libraries" compile_libraries || fail "a library cannot be imported, see above"
    printf '%s\n' "$place" "$inputs" "$locks" >.venv/.setup
    rm -f .venv/.unfinished
    say "ready; to use the command testbed: . .venv/bin/activate"
}

[ "$(uname -s)" = Linux ] ||
    fail "$(uname -s): the testbed needs Linux's network namespaces; use the virtual machine: vagrant up"

all=
case "${1:-}" in
--all | --packages) all=--all ;;
?*) fail "$1: unknown; give --all, --packages or nothing" ;;
esac
if [ "${1:-}" = --packages ]; then
    missing=$(missing_programs)
    [ -n "$missing" ] || exit 0
    name_packages "$missing"
    fail "install them, as root: apt-get update && $command"
fi
python=$(find_python) || python=
if [ -z "$python" ] && found=$("${PYTHON:-python3}" -c "$is_newer" 2>/dev/null); then
    fail "Python $found is too new: requirements.lock has libraries for $supported; install one, or name it: PYTHON=python3.13 make setup"
fi
missing=$(missing_packages)
if [ -n "$missing" ]; then
    install_packages "$missing"
    python=$(find_python) || fail "no $supported found; name one: PYTHON=python3.12 make setup"
fi
hand_to_caller
if ! is_ready; then
    exec 9<setup.sh && flock 9 # if it runs twice at once, the second one waits, and then looks again
    is_ready || make_environment
fi
