"""Interfaces to the kernel: namespaces, netlink, nftables, sysctls, forked processes."""
