package packages

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/net/dns/dnsmessage"
)

// startDNS starts a name server that knows only the world's hosts, and returns a resolv.conf for it. The
// addresses are those of testdata/offline.py's network. A node never connects to them, because it has a proxy.
func (w *world) startDNS(t *testing.T) string {
	nameServer := fmt.Sprintf("127.53.%d.53", rand.N(256)) // resolv.conf cannot name a port
	conn, err := net.ListenPacket("udp", nameServer+":53")
	if err != nil {
		t.Fatalf("cannot start the nodes' name server: %v; run the proof as root", err)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		packet := make([]byte, 1500)
		for {
			length, client, err := conn.ReadFrom(packet)
			if err != nil {
				return
			}
			var query dnsmessage.Message
			if query.Unpack(packet[:length]) != nil || len(query.Questions) != 1 {
				continue
			}
			response, err := w.resolve(query).Pack()
			if err != nil {
				t.Errorf("cannot encode a DNS response: %v", err)
				continue
			}
			_, _ = conn.WriteTo(response, client)
		}
	})
	t.Cleanup(func() {
		_ = conn.Close()
		serving.Wait()
	})

	file := shortDir(t) + "/resolv.conf"
	check(t, os.WriteFile(file, []byte("nameserver "+nameServer+"\n"), 0o600))
	return file
}

func (w *world) resolve(query dnsmessage.Message) *dnsmessage.Message {
	question := query.Questions[0]
	response := &dnsmessage.Message{Questions: query.Questions}
	response.ID = query.ID
	response.Response = true
	response.Authoritative = true

	host := strings.TrimSuffix(question.Name.String(), ".")
	index := slices.IndexFunc(w.destinations(), func(destination string) bool { return strings.HasPrefix(destination, host+":") })
	if index < 0 {
		response.RCode = dnsmessage.RCodeNameError
	} else if question.Type == dnsmessage.TypeA {
		response.Answers = []dnsmessage.Resource{{
			Header: dnsmessage.ResourceHeader{Name: question.Name, Class: dnsmessage.ClassINET},
			Body:   &dnsmessage.AResource{A: [4]byte{192, 31, 196, byte(1 + index)}},
		}}
	}
	return response
}
