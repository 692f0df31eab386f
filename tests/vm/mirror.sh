#!/bin/sh
# Gives the Debian in a folder a mirror of its own, because a lab has no internet: the packages and
# libraries that the tests install are fetched, but not installed. mirror.sh FOLDER CLONE PYTHON
set -eu
root=$1 clone=$2 python=$3
mirror=/mirror

mkdir -p "$root$mirror/partial"
chroot "$root" apt-get install -y --download-only -o Dir::Cache::archives=$mirror \
    ca-certificates iproute2 iputils-ping make mininet nftables openssh-server procps python3 \
    python3-venv sudo
chroot "$root" sh -c "cd $mirror && apt-ftparchive packages . >Packages"
rm -f "$root"/etc/apt/sources.list.d/*
echo "deb [trusted=yes] file:$mirror ./" >"$root/etc/apt/sources.list"

# Debian 13 has Python 3.13. pip would choose the lines of the lock file for its own version.
pins=$("$python" - "$clone/requirements.lock" <<'PYTHON'
import sys
from packaging.requirements import Requirement

guest = {"python_version": "3.13", "python_full_version": "3.13.0"}
for pin in (Requirement(line.rstrip(" \\\n")) for line in open(sys.argv[1]) if line[0].isalnum()):
    if pin.marker is None or pin.marker.evaluate(guest):
        print(f"{pin.name}{pin.specifier}")
PYTHON
)
# pip takes no wheel for an older C library than those that are named.
"$python" -m pip download --no-deps --python-version 3.13 --dest "$root$mirror" \
    $(seq -f '--platform manylinux_2_%g_x86_64' 17 41) --platform manylinux2014_x86_64 $pins
printf '[global]\nno-index = true\nfind-links = %s\n' $mirror >"$root/etc/pip.conf"
