#!/bin/sh
# Makes the Debian in a folder an image that is laid out as Debian's "generic" cloud images are, by
# the scripts of Debian's project debian-cloud-images: a compressed qcow2 file
# of 3 GB with their three partitions, and SHA512SUMS beside it. It has no user and no keys, and
# no configuration of its network. It boots by BIOS only. cloud_image.sh FOLDER SITE
set -eu
root=$1 site=$2
name=debian-13-generic-amd64.qcow2
uuid=6f0c1c5e-4a0e-4d56-9d3c-5b1e0c7a9e01
disk=$site/disk.raw

chroot "$root" systemctl enable systemd-networkd systemd-resolved
rm -f "$root"/etc/ssh/ssh_host_*
: >"$root/etc/machine-id"
: >"$root/etc/hostname"
echo "PARTUUID=$uuid / ext4 rw,discard,errors=remount-ro,x-systemd.growfs 0 1" >"$root/etc/fstab"

mkdir -p "$root/boot/grub" "$site"
printf 'linux /vmlinuz root=PARTUUID=%s ro console=ttyS0\ninitrd /initrd.img\nboot\n' $uuid \
    >"$root/boot/grub/grub.cfg"
chroot "$root" grub-mkimage -O i386-pc -o /boot/grub/core.img -p '(hd0,gpt1)/boot/grub' \
    biosdisk part_gpt ext2 normal linux boot

truncate -s 3G "$disk"
sfdisk -q "$disk" <<PARTITIONS
label: gpt
p14 : start=2048, size=6144, type="BIOS boot"
p15 : start=8192, size=253952, type="EFI System"
p1 : start=262144, size=6027264, type="Linux root (x86-64)", uuid=$uuid
PARTITIONS
mkfs.ext4 -q -d "$root" -E offset=$((262144 * 512)) "$disk" $((6027264 / 2))k

# As grub-bios-setup does, which needs a block device: each stage gets the sector of the next one.
put() { dd of="$disk" bs=1 seek="$1" conv=notrunc status=none; }
head -c 440 "$root/usr/lib/grub/i386-pc/boot.img" | put 0
put $((2048 * 512)) <"$root/boot/grub/core.img"
printf '\000\010' | put 92
printf '\001\010' | put $((2048 * 512 + 500))

qemu-img convert -f raw -O qcow2 -c -o compat=1.1 "$disk" "$site/$name"
rm "$disk"
cd "$site" && sha512sum $name >SHA512SUMS
