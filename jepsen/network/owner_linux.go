package network

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
)

// ownerOf is the name of the process that has the other end of a TCP connection
// on loopback; "" if none of them has. The kernel lists connections with the inode
// of their socket, and each process the sockets that it has open.
func ownerOf(near net.Conn, pids map[string]int) string {
	inode := socketOf(near)
	if inode == "" {
		return ""
	}
	want := "socket:[" + inode + "]"
	for name, pid := range pids {
		dir := fmt.Sprintf("/proc/%d/fd", pid)
		files, err := os.ReadDir(dir)
		if err != nil {
			continue
		}
		for _, f := range files {
			if target, err := os.Readlink(filepath.Join(dir, f.Name())); err == nil && target == want {
				return name
			}
		}
	}
	return ""
}

// socketOf is the inode of the socket at the other end. Both ports count: connections to different
// places may come from the same one. Closed connections that linger have no inode.
func socketOf(near net.Conn) string {
	f, err := os.Open("/proc/net/tcp")
	if err != nil {
		return ""
	}
	defer f.Close()
	local, remote := listed(near.RemoteAddr()), listed(near.LocalAddr())
	for lines := bufio.NewScanner(f); lines.Scan(); {
		if fields := strings.Fields(lines.Text()); len(fields) > 9 && fields[1] == local && fields[2] == remote && fields[9] != "0" {
			return fields[9]
		}
	}
	return ""
}

// listed is an address on loopback as the kernel lists it.
func listed(addr net.Addr) string { return fmt.Sprintf("0100007F:%04X", addr.(*net.TCPAddr).Port) }
