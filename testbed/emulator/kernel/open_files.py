"""This process's limit of open files, which bounds the size of a network; see getrlimit(2)."""

import errno
import resource

REMEDY = "raise the limit of open files (`ulimit -Hn`) or use fewer hosts"


def raise_limit(wanted: int) -> int:
    """Raises the soft limit towards `wanted`. Returns `wanted`, or the hard limit if that is
    lower."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard != resource.RLIM_INFINITY:
        wanted = min(wanted, hard)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
    return wanted


def add_remedy(problem: str, error: BaseException, otherwise: str = "") -> str:
    """Returns the description of an error, followed by `REMEDY` if the limit has caused it, and
    else by the remedy `otherwise`."""
    is_limit = isinstance(error, OSError) and error.errno == errno.EMFILE
    remedy = REMEDY if is_limit else otherwise
    return f"{problem}; {remedy}" if remedy else problem
