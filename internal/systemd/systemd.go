// Package systemd tells the service manager how this process is, by the protocol of sd_notify(3).
// Where there is none, or it does not listen, nothing happens.
package systemd

import (
	"net"
	"strings"
	"time"
)

const (
	maxStatus = 1024        // bytes; systemd drops messages of more than 4096
	patience  = time.Second // with a manager that does not read
)

// A Socket is the value of NOTIFY_SOCKET: a path, or @ and an abstract name. Empty: there is no manager.
type Socket string

// Ready ends the wait of systemctl start, and of the units that come after this one.
func (s Socket) Ready(status string) { s.send("READY=1\n", status) }

// Status sets the line that systemctl status shows.
func (s Socket) Status(status string) { s.send("", status) }

// Stopping says that the process has begun to end.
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
	status = strings.Join(strings.Fields(status), " ") // a line break would begin another assignment
	status = strings.ToValidUTF8(status[:min(len(status), maxStatus)], "")
	_ = conn.SetWriteDeadline(time.Now().Add(patience))
	_, _ = conn.Write([]byte(state + "STATUS=" + status))
}
