package auditsink

import (
	"cmp"
	"context"
	"crypto/tls"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// SyslogOptions configures the connection to a syslog receiver.
type SyslogOptions struct {
	Address string      // host:port
	TLS     *tls.Config // nil disables TLS
	Node    string      // sent as the HOSTNAME field

	Lines            bool // end each message with a line feed instead of starting it with its length
	EnterpriseNumber int  // in the structured data ID; 0 means DefaultEnterpriseNumber
}

// DefaultEnterpriseNumber is the Private Enterprise Number that RFC 5612 reserves for documentation.
// mcpraft has no registered number, and existing receivers match on this value.
const DefaultEnterpriseNumber = 32473

// Syslog is a Target that sends events as RFC 5424 messages, in either framing of RFC 6587.
//
// Syslog has no acknowledgments. An event counts as delivered once the connection has stayed open
// for the duration confirmDelay after it was written. If the connection ends earlier, the event is
// sent again.
type Syslog struct {
	o      SyslogOptions
	conn   net.Conn   // nil if not connected
	closed chan error // receives the reason when the connection ends
}

const (
	confirmDelay = 30 * time.Second // by then, netdial has ended a connection with undelivered data
	closeTimeout = time.Second      // how long Close waits for the receiver to close its side
)

// NewSyslog returns a Syslog that sends to the receiver in o.
func NewSyslog(o SyslogOptions) *Syslog { return &Syslog{o: o} }

// Manner requests events as they arrive.
func (*Syslog) Manner() Manner { return Manner{Bytes: 256 << 10, Doubt: confirmDelay} }

// Check returns an error if the connection was closed by the receiver or has failed.
func (s *Syslog) Check() error {
	if s.conn == nil {
		return nil
	}
	select {
	case err := <-s.closed:
		_ = s.conn.Close()
		s.conn = nil
		if err == nil {
			return fault.New(fault.Unreachable, "%s has closed the connection", s.o.Address)
		}
		return fault.New(fault.Unreachable, "the connection to %s was lost: %v", s.o.Address, err)
	default:
		return nil
	}
}

// Send writes b, connecting first if necessary.
func (s *Syslog) Send(ctx context.Context, b *Batch) error {
	if s.conn == nil {
		if err := s.connect(ctx); err != nil {
			return err
		}
	}
	var out []byte
	for i := range b.Lines {
		m := s.message(&b.Lines[i])
		if s.o.Lines {
			out = append(append(out, m...), '\n')
		} else {
			out = append(append(strconv.AppendInt(out, int64(len(m)), 10), ' '), m...)
		}
	}
	conn, cut := s.conn, make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		_ = conn.SetWriteDeadline(time.Unix(1, 0))
		close(cut)
	})
	defer func() {
		if !stop() {
			<-cut // do not race with the deadline that Close sets
		}
	}()
	if _, err := conn.Write(out); err != nil {
		return fault.New(fault.Unreachable, "%s: %v", s.o.Address, err)
	}
	return nil
}

func (s *Syslog) connect(ctx context.Context) (err error) {
	conn, err := netdial.Dialer{MustRead: true}.DialContext(ctx, "tcp", s.o.Address)
	if err != nil {
		return fault.New(fault.Unreachable, "%v", err)
	}
	if s.o.TLS != nil {
		secure := tls.Client(conn, s.o.TLS)
		if err := secure.HandshakeContext(ctx); err != nil {
			_ = conn.Close()
			return fault.New(fault.Unreachable, "TLS handshake with %s failed: %v", s.o.Address, err).WithHint("check that ca_file contains the CA of the server's certificate, and that the address matches the certificate's name")
		}
		conn = secure
	}
	s.conn, s.closed = conn, make(chan error, 1)
	go func(gone chan error) { // Close stops this goroutine and waits for it
		_, err := io.Copy(io.Discard, conn)
		gone <- err
	}(s.closed)
	return nil
}

// Close shuts the connection down gracefully. If the receiver then closes its side, it has read
// everything. An error means that delivery is not confirmed.
func (s *Syslog) Close() error {
	if err := s.Check(); err != nil || s.conn == nil { // a receiver that closed first has confirmed nothing
		return err
	}
	conn := s.conn
	s.conn = nil
	err := conn.SetDeadline(time.Now().Add(closeTimeout))
	if err == nil {
		err = conn.(interface{ CloseWrite() error }).CloseWrite() // both TCP and TLS connections implement it
	}
	if err != nil {
		_ = conn.Close()
		<-s.closed
		return err
	}
	err = <-s.closed
	_ = conn.Close()
	return err
}

const (
	facility  = 13 // the "log audit" facility
	warning   = 4
	info      = 6
	maxMsgID  = 32
	timestamp = "2006-01-02T15:04:05.000000Z"
)

// message formats l as an RFC 5424 message, with the columns as structured data and the JSON as the
// text. Neither contains control characters, because receivers write one message per line.
func (s *Syslog) message(l *Line) string {
	var b strings.Builder
	severity := info
	if isRejected(&l.Row) {
		severity = warning
	}
	b.WriteString("<" + strconv.Itoa(facility*8+severity) + ">1 " + l.Row.Timestamp.UTC().Format(timestamp) + " " + s.o.Node + " mcpraft - " + messageID(&l.Row) + " [mcpraft@")
	b.WriteString(strconv.Itoa(cmp.Or(s.o.EnterpriseNumber, DefaultEnterpriseNumber)))
	for _, c := range columns(&l.Row) {
		b.WriteString(" " + c[0] + `="`)
		_, _ = valueEscaper.WriteString(&b, safetext.Escape(c[1])) // a strings.Builder never fails
		b.WriteString(`"`)
	}
	b.WriteString("] ")
	b.Write(l.JSON)
	return b.String()
}

var valueEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, `]`, `\]`)

// messageID returns the action as the MSGID field, or "-" if the action is not a valid MSGID.
func messageID(r *adminapi.AuditRow) string {
	if r.Action == "" || len(r.Action) > maxMsgID || strings.ContainsFunc(r.Action, func(c rune) bool { return c <= ' ' || c > '~' }) {
		return "-"
	}
	return r.Action
}
