"""The `sudo` of a script's lab, whose user is root already. The options are those of sudo(8)."""

import os
import pwd
import shlex
import sys
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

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
    [ "$_shell" ] && _kind=-t || _kind=-P  # a shell also has built-in commands
    case $_shell$_word in bash*\$*) break ;; esac
    bash -c 'type $1 -- "$0"' "$_word" $_kind >/dev/null && break
    say "not run, because $_word is not a program: $*"
    exit 127
done
if [ "$_shell" ]; then  # it expands variables, but all other special characters are escaped
    _line=$(printf '%s\0' "$@" | sed -z 's/[^[:alnum:]_$=-]/\\&/g' | tr '\0' ' ')
    set -- $_shell -c "$_line"
fi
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


def name_caller() -> None:
    """Sets the variables by which sudo names its caller, unless a real sudo has set them."""
    if "SUDO_UID" in os.environ:
        return
    # The lab maps its owner to root.
    uid, gid = (
        int(Path(f"/proc/self/{kind}_map").read_text().split()[1]) for kind in ("uid", "gid")
    )
    name = str(uid)
    with suppress(KeyError):  # a container's user may have no name
        name = pwd.getpwuid(uid).pw_name
    command = shlex.join([sys.executable, *sys.argv])
    os.environ.update(SUDO_USER=name, SUDO_UID=str(uid), SUDO_GID=str(gid), SUDO_COMMAND=command)
    chown = os.chown

    def chown_in_lab(path: Any, user: int, group: int, **options: Any) -> None:
        """Lets a script give its files to the caller, whose ids are 0 here."""
        chown(path, 0 if user == uid else user, 0 if group == gid else group, **options)

    os.chown = chown_in_lab  # type: ignore[assignment]


def report_notes(warn: Callable[[str], None]) -> None:
    """Repeats the messages of `sudo`, because scripts seldom read the output of a command."""
    if _NOTES.exists():
        for note in dict.fromkeys(_NOTES.read_text(errors="replace").splitlines()):
            warn(note)
