#!/bin/sh
# Sets up a clone: installs the missing packages, and creates .venv with the pinned libraries.
#
#   sh setup.sh                 what the README and the tutorial need; `make validate` runs it first
#   sh setup.sh --all           also what tests, stock Mininet and Dask need; `make test` runs it first
#   sh setup.sh --packages      only lists the missing packages, as `testbed setup` does
#
# You can run it again at any time. It only installs what is missing, and takes a fraction of a
# second if nothing is. PYTHON=/path/to/python selects the interpreter. If no suitable Python is
# found, uv fetches one into .venv-python. Your pip configuration is used, including its mirrors and
# certificates. macOS only supports simulation, so it needs no system packages or GNU tools.
set -eu

PATH="${PATH:-/usr/local/bin:/usr/bin:/bin}:/usr/sbin:/sbin" # a plain user's lacks nft and tc
export PATH PIP_DISABLE_PIP_VERSION_CHECK=1
[ -z "${SUDO_UID:-}" ] || export PYTHONDONTWRITEBYTECODE=1 # root runs the user's Python, too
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
        newest=$(tail -n 1 "$log" | LC_ALL=C tr -cd '[:print:]' | cut -c 1-60)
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

# For each program: its package for apt-get, dnf and pacman, and what it is for. Arch Linux has the
# packages with "aur:" only in its user repository.
packages() {
    [ "$system" = Linux ] || return 0
    cat <<'LIST'
nft nftables nftables nftables counts and drops packets in the routers' kernels
ip iproute2 iproute iproute2 shows the addresses and routes of a host
ping iputils-ping iputils iputils is used by pingAll and at a host's prompt
sysctl procps procps-ng procps-ng enables forwarding in the routers of Mininet scripts
mnexec mininet mininet aur:mininet starts commands inside hosts; also provides mn, without Open vSwitch
LIST
    [ -n "$all" ] || return 0
    cat <<'LIST'
brctl bridge-utils bridge-utils aur:bridge-utils creates the bridges of stock Mininet (mn --switch lxbr)
iperf iperf iperf iperf measures bandwidth for net.iperf()
tc iproute2 iproute-tc iproute2 sets rates, delays and loss in Mininet scripts
ifconfig net-tools net-tools net-tools sets the addresses of stock Mininet nodes
tcpdump tcpdump tcpdump tcpdump captures packets, to check the routers' counters
LIST
}

has() { command -v "$1" >/dev/null 2>&1; }

# The version that requirements.lock has libraries for.
# On a Mac, a Python for Intel processors would get no libraries.
needed=3.15
supported="Python $needed"
is_supported='import os, sys
if sys.platform == "darwin" and os.uname()[4] != "arm64": sys.exit(1)
sys.exit(sys.version_info[:2] != (3, 15))'
is_usable="import ensurepip, venv; $is_supported"
# The oldest Python that pip installs uv for.
can_install_uv='import ensurepip, venv, sys; sys.exit(sys.hexversion < 0x30800f0)'
fetched=$root/.venv-python

missing_programs() {
    packages | while read -r program package for_dnf for_pacman reason; do
        [ "$manager" != dnf ] || package=$for_dnf
        [ "$manager" != pacman ] || package=$for_pacman
        has "$program" || printf '%s %s\n' "$package" "$reason"
    done
}

can_make_venv() {
    "$1" -c 'import ensurepip, venv' 2>/dev/null
}

missing_packages() {
    missing_programs
    [ "$system" = Linux ] || return 0
    if [ -n "$python" ]; then
        if [ "$manager" = apt-get ] && ! is_ready && ! can_make_venv "$python"; then
            echo "python$("$python" -c "$version")-venv creates the virtual environment .venv"
        fi
    elif ! has uv && ! find_python "$can_install_uv" >/dev/null; then
        reason="runs the testbed, or fetches a Python that can"
        case $manager in
        dnf) echo "python3 $reason" ;;
        pacman) echo "python $reason" ;;
        *) echo "python3-venv $reason" ;; # it depends on python3
        esac
    fi
}

# find_python TEST: the path of the first Python that passes the test. The Python of .venv stays in
# use. Next come the system's own, because other users can run these too.
find_python() {
    former=
    [ ! -x .venv/bin/python ] || former=$(.venv/bin/python -c "$base" 2>/dev/null) || :
    if [ -n "${PYTHON:-}" ]; then
        set -- "$1" "$PYTHON"
    else
        set -- "$1" "$former" /usr/bin/python3 "/usr/bin/python$needed" "/usr/local/bin/python$needed" \
            python3 "python$needed"
    fi
    test=$1
    shift
    for candidate in "$@" "$fetched"/cpython-3.*.*/bin/python3; do
        candidate=$(command -v "$candidate") || continue
        # An activated .venv may be about to be replaced.
        [ "${candidate#"$root/.venv/"}" = "$candidate" ] || candidate=$former
        # Without Apple's developer tools, this program only opens a window that offers them.
        [ "$system $candidate" != "Darwin /usr/bin/python3" ] || xcode-select -p >/dev/null 2>&1 || continue
        if "$candidate" -c "$test" >/dev/null 2>&1; then
            printf '%s\n' "$candidate"
            return 0
        fi
    done
    return 1
}

# Any Python with pip installs the pinned uv, and checks its hash. uv checks that of the new Python.
fetch_with_pinned_uv() {
    "$1" -m venv --clear --without-pip "$fetched/uv" &&
        "$fetched/uv/bin/python" testbed/install/libraries.py --python "$needed" "$fetched" requirements.lock
}

fetch_python() {
    doing="fetching Python $needed with uv into .venv-python"
    install="python install --no-bin --install-dir .venv-python $needed"
    if unfit=$(find_python pass); then
        if "$unfit" -c "$is_supported"; then
            say "$unfit cannot create .venv without the Debian package python$("$unfit" -c "$version")-venv"
        else
            say "$unfit is Python $("$unfit" -c "$version"), and the libraries need $supported"
        fi
    fi
    if helper=$(find_python "$can_install_uv"); then
        step "$doing" fetch_with_pinned_uv "$helper" || :
    elif has uv; then
        # shellcheck disable=SC2086
        step "$doing" uv $install || :
    fi
    python=$(find_python "$is_usable") && return
    if [ -x "$fetched/uv/bin/uv" ] || has uv; then
        has uv && uv=uv || uv=.venv-python/uv/bin/uv
        say "this command fetches a Python; UV_PYTHON_INSTALL_MIRROR=URL selects a mirror:"
    else
        uv=uv
        say "install uv (https://docs.astral.sh/uv/getting-started/installation/); then this command fetches a Python:"
    fi
    say "  $uv $install"
    fail "no $supported found that can create .venv; fetch one as above and try again, or name one: PYTHON=/path/to/python make setup"
}

all_locks="requirements.lock requirements-dev.lock"
version='import sys; print("%d.%d" % sys.version_info[:2])'
base='import sys; print(sys._base_executable)'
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
    inputs=$(cat $locks pyproject.toml | if has sha256sum; then sha256sum; else shasum -a 256; fi)
    [ "$made_for" = "$place" ] && [ "$made_with" = "$inputs" ] && ! [ -e .venv/.unfinished ]
}

# Lists the missing packages, and sets `remedy` to the commands that install them.
name_packages() {
    names=$(printf '%s\n' "$1" | sed '/^aur:/d' | cut -d ' ' -f 1 | sort -u | tr '\n' ' ')
    names=${names% }
    from_aur=$(printf '%s\n' "$1" | sed -n 's/^aur:\([^ ]*\).*/ \1/p' | tr -d '\n')
    command="apt-get install --no-install-recommends $names"
    case $manager in
    apt-get) remedy="as root: apt-get update && $command" ;;
    dnf) remedy="as root: dnf install $names" ;;
    pacman) remedy="${names:+as root: pacman -S --needed $names${from_aur:+; }}${from_aur:+from the AUR:$from_aur}" ;;
    *) remedy="install your system's equivalents of the packages in this Debian command: $command" ;;
    esac
    say "missing packages, and what they do:"
    printf '%s\n' "$1" | while read -r package reason; do say "  ${package#aur:}: $reason"; done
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

# sudo reports each command of a user without rights, but not a question with -l. So once .venv is
# ready, it is used only if it needs no password, or for a member of the administrators' groups.
may_ask_sudo() {
    is_ready || return 0
    ! sudo -n -l env true >/dev/null 2>&1 || return 0
    for group in $(id -Gn 2>/dev/null); do
        case $group in sudo | admin | wheel) return 0 ;; esac
    done
    return 1
}

# Without these packages, simulations still work.
install_packages() {
    name_packages "$1"
    as_root=
    if [ "$manager" != apt-get ]; then
        say "automatic installation needs apt-get; $remedy"
        return
    elif [ "$(id -u)" -ne 0 ]; then
        # sudo asks for the password now, before the line of progress would hide its question.
        if ! has sudo || ! may_ask_sudo || ! sudo env true; then
            say "packages missing: $names; $remedy"
            return
        fi
        as_root=sudo
    fi
    # shellcheck disable=SC2086
    step "installing them: ${as_root:+$as_root }$command" apt_install $names ||
        say "packages missing: $names; $remedy"
}

# Under sudo, the folder .venv belongs to the user who called sudo, if that user may write here.
hand_to_caller() {
    [ "$(id -u)" -eq 0 ] && [ "${SUDO_UID:-0}" -ne 0 ] || return 0
    if [ "$system" = Darwin ]; then
        sudo -u "#$SUDO_UID" test -w . || return 0
        # shellcheck disable=SC2086
        exec sudo -H -u "#$SUDO_UID" sh ./setup.sh $all
    fi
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
    compile "scipy.stats, matplotlib.backends.backend_svg, matplotlib.backends.backend_pdf, jinja2, \
        mininet.cli, mininet.net, networkx, pyarrow.dataset, pyarrow.pandas_compat, rich.progress" &
    others=$!
    # Agents and scripts under sudo write no bytecode, so each start would compile these again.
    .venv/bin/python -m compileall -qq agents testbed topologies || true
    compile "testbed.cli, testbed.runner.validation.entry, testbed.reports.plots.style.theme, pyarrow.parquet" || return
    # Otherwise each of the processes that run tests would compile these, all at the same time.
    [ -z "$all" ] || compile "pytest, xdist.plugin, hypothesis.strategies, statsmodels.stats.multitest, distributed, paramiko" || return
    wait "$others"
}

make_environment() {
    if [ -e .venv ] && ! [ -w .venv ]; then
        fail ".venv: belongs to another user; remove it first: sudo rm -rf '$root/.venv'"
    fi
    rm -rf .venv-old
    size="about 190 MB of libraries to fetch, 0.7 GB on disk"
    [ "$locks" != "$all_locks" ] || size="about 270 MB of libraries to fetch, 1.0 GB on disk"
    if is_sound; then
        doing="updating .venv; in total $size"
    else
        ! [ -e .venv ] || mv .venv .venv-old
        rm -rf .venv-old
        doing="creating .venv with $python; $size"
        "$python" -m venv --without-pip .venv
        : >.venv/.unfinished
    fi
    # shellcheck disable=SC2086
    if ! step "$doing" .venv/bin/python testbed/install/libraries.py $locks; then
        [ -e .venv/.unfinished ] || fail "some libraries could not be fetched; .venv is unchanged; try again"
        fail "the libraries could not be installed, see above; try again"
    fi
    step "compiling the libraries" compile_libraries || fail "a library cannot be imported, see above"
    printf '%s\n' "$place" "$inputs" "$locks" >.venv/.setup
    rm -f .venv/.unfinished
    say "ready; to use the testbed command, run: . .venv/bin/activate"
}

# If set-up runs twice at once, the second one waits here. The lock lasts while the file is open.
lock() {
    exec 9<setup.sh
    if has flock; then flock 9; else perl -e 'flock STDIN, 2' <&9; fi
}

system=$(uname -s)
case $system in
Linux | Darwin) ;;
*) fail "$system: the testbed needs Linux or macOS; use WSL 2, or the virtual machine: vagrant up" ;;
esac
for manager in apt-get dnf pacman ''; do
    ! has "$manager" || break
done

all=
case "${1:-}" in
--all | --packages) all=--all ;;
?*) fail "$1: unknown option; use --all, --packages or no option" ;;
esac
if [ "${1:-}" = --packages ]; then
    missing=$(missing_programs)
    [ -n "$missing" ] || exit 0
    name_packages "$missing"
    fail "to install them, $remedy"
fi
if [ "$system" = Darwin ] && [ "$(uname -m)" != arm64 ]; then
    say "some pinned libraries have no builds for Intel Macs, or for a terminal under Rosetta"
    say "to simulate with older ones, in a virtual environment of $supported: pip install --prefer-binary ."
    fail "or use the virtual machine: vagrant up"
fi
[ -z "${PYTHON:-}" ] || has "$PYTHON" || fail "PYTHON=$PYTHON: no such program; set it to a Python interpreter, or unset it"
[ "$system" != Darwin ] || supported="$supported for Apple silicon"
if [ -n "${PYTHON:-}" ] && ! "$PYTHON" -c "$is_supported" 2>/dev/null && [ -f .venv/.setup ]; then
    say "PYTHON=$PYTHON is ignored: it is not $supported"
    PYTHON=
fi
python=$(find_python "$is_supported") || python=
missing=$(missing_packages)
[ -z "$missing" ] || install_packages "$missing"
hand_to_caller
if ! is_ready; then
    lock
    # Debian's Python may have come with a package just now, perhaps without the modules that make .venv.
    if [ -z "$python" ] || ! { is_sound || can_make_venv "$python"; }; then
        python=$(find_python "$is_usable") || fetch_python
    fi
    is_ready || make_environment
fi
