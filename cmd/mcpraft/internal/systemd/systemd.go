// Package systemd reports the state of this process to the service manager, using the sd_notify(3)
// protocol. Notifications are silently dropped if no service manager is listening.
package systemd

import (
	"net"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/text/safetext"
)

const (
	maxStatus    = 1024        // in bytes; systemd drops messages larger than 4096
	writeTimeout = time.Second // in case the manager is not reading
)

// A Socket is the value of NOTIFY_SOCKET: a path, or @ followed by an abstract socket name. It is
// empty if there is no service manager.
type Socket string

// Ready reports that startup is complete, which unblocks systemctl start and the units ordered
// after this one.
func (s Socket) Ready(status string) { s.send("READY=1\n", status) }

// Status sets the line that systemctl status shows.
func (s Socket) Status(status string) { s.send("", status) }

// Stopping reports that the process is shutting down.
func (s Socket) Stopping(status string) { s.send("STOPPING=1\n", status) }

func (s Socket) send(state, status string) {
	if s == "" {
		return
	}
	conn, err := net.Dial("unixgram", string(s))
	if err != nil {
		return
	}
	defer conn.Close()
	status = strings.Join(strings.Fields(status), " ") // a newline would start another assignment
	status = safetext.Truncate(status, maxStatus, "")
	_ = conn.SetWriteDeadline(time.Now().Add(writeTimeout))
	_, _ = conn.Write([]byte(state + "STATUS=" + status))
}
