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

# pip takes no wheel for an older C library than those that are named.
"$python" -m pip download --no-deps --dest "$root$mirror" -r "$clone/requirements.lock" \
    $(seq -f '--platform manylinux_2_%g_x86_64' 17 41) --platform manylinux2014_x86_64
printf '[global]\nno-index = true\nfind-links = %s\n' $mirror >"$root/etc/pip.conf"
