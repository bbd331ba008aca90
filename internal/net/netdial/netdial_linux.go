package netdial

import (
	"time"

	"golang.org/x/sys/unix"
)

// tcpRTOMax is TCP_RTO_MAX_MS of Linux 6.15. Without it, window probes can be two minutes apart.
const tcpRTOMax = 44

// limitRetransmission sets TCP_USER_TIMEOUT. That option also ends a connection to a busy peer whose
// window stays closed, so it is suspended while such a peer acknowledges probes. The check repeats until
// c is closed. A kernel that lacks an option retains its default.
func (c *Conn) limitRetransmission(mustRead bool) {
	c.control(func(fd int) {
		limit := int(ackTimeout.Milliseconds())
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, tcpRTOMax, limit/4)
		if i, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil && !mustRead {
			closed := i.Unacked == 0 && i.Notsent_bytes > 0 && i.Probes < 3
			shrunk := i.Unacked > 0 && i.Snd_wnd == 0 && int(i.Last_ack_recv) < limit/2
			if closed || shrunk {
				limit = 0
			}
			time.AfterFunc(ackTimeout/4, func() { c.limitRetransmission(false) })
		}
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, limit)
	})
}

// timedOut reports whether the kernel has closed c after several packets got no acknowledgment.
func (c *Conn) timedOut() (yes bool) {
	c.control(func(fd int) {
		i, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		yes = err == nil && i.State == unix.BPF_TCP_CLOSE && max(i.Retransmits, i.Probes) > 1
	})
	return yes
}
