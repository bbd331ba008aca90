package netdial

import "golang.org/x/sys/unix"

// dropSeconds leaves room for one more doubling of the interval between retransmissions.
const dropSeconds = 13

func (c *Conn) limitRetransmission(bool) {
	c.control(func(fd int) { _ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_RXT_CONNDROPTIME, dropSeconds) })
}

func (*Conn) timedOut() bool { return false }
