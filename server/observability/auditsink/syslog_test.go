package auditsink

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestSyslogMessageHasNoControlCharacters(t *testing.T) {
	const text = "a\n\r\x1b[31m\u009b\u202e\u2028\xff"
	line := lineOf(adminapi.AuditRow{
		User: text, Action: text, ResourceID: text, UserAgent: text,
		Details: adminapi.AuditDetails{Arguments: []byte("[\"\u009b\x9b\"]")},
	})
	got := NewSyslog(SyslogOptions{Node: "n1"}).message(&line)
	if !utf8.ValidString(got) || strings.ContainsFunc(got, func(r rune) bool { return !unicode.IsPrint(r) }) || !json.Valid(line.JSON) {
		t.Errorf("%q", got)
	}
}

// The node that stops while rows are on their way ends the context of Send, and then closes: neither waits for
// the other's end.
func TestSyslogClosesWhileItIsStopped(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var receivers sync.WaitGroup
	receivers.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			receivers.Go(func() { _, _ = io.Copy(io.Discard, conn); conn.Close() })
		}
	})
	defer receivers.Wait()
	defer l.Close()
	for range 200 {
		s := NewSyslog(SyslogOptions{Address: l.Addr().String(), Node: "n1"})
		if err := s.Send(t.Context(), &Batch{}); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		go cancel()
		_ = s.Send(ctx, &Batch{Lines: make([]Line, 50)}) // written or cut off
		_ = s.Close()
	}
}
