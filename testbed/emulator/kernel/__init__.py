"""Interfaces to the kernel: namespaces, netlink, nftables and sysctls."""
