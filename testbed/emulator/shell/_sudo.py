"""The `sudo` of a script's lab, whose user is root already. The options are those of sudo(8)."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

_NOTES = Path("/run/testbed/sudo_notes")

SCRIPT = rf"""say() {{ echo "sudo: $*" >&2; echo "sudo: $*" 2>/dev/null >>{_NOTES}; }}
_long=user:,group:,chdir:,prompt:,background,login,shell,preserve-env::,preserve-groups,set-home
_long=$_long,askpass,bell,non-interactive,stdin,validate,reset-timestamp,remove-timestamp,no-update
_words=$(getopt -n sudo -o +u:g:D:p:bisEPHABnSvkKN -l $_long -- "$@" 2>&1) ||
    {{ say "not run, because an option is not supported in a lab: $*"; exit 1; }}
_user=root _group= _detach= _shell= _switch= _reset=--reset-env
eval "set -- $_words"
while [ "$1" != -- ]; do
    case $1 in
    -u | --user) _user=${{2#\#}}; shift ;;
    -g | --group) _group=${{2#\#}}; shift ;;
    -D | --chdir) cd "$2" || {{ say "not run: cannot enter $2"; exit 1; }}; shift ;;
    -p | --prompt) shift ;;
    -E) _reset= ;;
    --preserve-env) _reset=; shift ;;
    -b | --background) _detach="setsid -f" ;;
    -i | --login | -s | --shell) _shell=bash ;;
    esac
    shift
done
shift
# At a terminal, the caller's shell is root's already, and Mininet knows only its prompt.
[ $# = 0 ] && [ ! -t 0 ] && set -- $_shell
[ $# = 0 ] && exit 0
for _word; do
    case $_word in PATH=*) break ;; *=*) continue ;; esac
    bash -c 'type -P -- "$0"' "$_word" >/dev/null && break
    say "not run, because $_word is not a program: $*"
    exit 127
done
if [ "$_user$_group" != root ]; then
    getent passwd "$_user" >/dev/null || {{ say "not run: unknown user $_user: $*"; exit 1; }}
    _gid=${{_group:-$(id -g "$_user" 2>/dev/null)}}
    _switch="setpriv --reuid=$_user --regid=$_gid --init-groups $_reset"
    if ! $_switch true 2>/dev/null; then
        say "ran as root, because this lab cannot switch to $_user${{_group:+:$_group}}: $*"
        _switch=
    fi
fi
exec $_detach $_switch env -- "$@"
"""


def report_notes(warn: Callable[[str], None]) -> None:
    """Repeats the messages of `sudo`, because scripts seldom read the output of a command."""
    if _NOTES.exists():
        for note in dict.fromkeys(_NOTES.read_text(errors="replace").splitlines()):
            warn(note)
