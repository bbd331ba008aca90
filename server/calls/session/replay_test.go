package session

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

var replayStories = []clusterStory{
	{"a connection that breaks under a reader is not the owner's death", brokenConnectionIsWaitedFor},
	{"however many streams are followed through another node, the connection has room", readersLeaveRoom},
	{"who follows a call that was taken over is sent on to where it is", heirIsNamed},
}

func brokenConnectionIsWaitedFor(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	id, c, client := left(w, mcp.V20251125) // there is no record to go on from
	got, ended := new(wire), make(chan error, 1)
	go func() { ended <- b.Listen(w.ctx, b.get(id, alice), got, ListenOptions{LastEventID: client.lastID()}) }()
	synctest.Wait()
	w.Change(func() { a.Isolated = true })
	c.Notify(notification(1)) // answers the read that waits; the next finds no connection
	synctest.Wait()
	c.Notify(notification(2))
	time.Sleep(ownerTimeout / 2)
	w.Change(func() { a.Isolated = false })
	time.Sleep(time.Second)
	c.Finish(answerTo(call1))
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	if m := got.messages(); len(m) != 3 || m[2].ID() != call1 || m[2].Err() != nil {
		t.Errorf("the client got %d messages, want two notifications and the answer", len(m))
	}
}

func readersLeaveRoom(t *testing.T, w *world) {
	a, b := w.node("a"), w.node("b")
	id := a.begin(alice, mcp.V20251125)
	calls, clients := make([]*Call, maxRemoteReads+10), make([]*wire, maxRemoteReads+10)
	var following sync.WaitGroup
	for i := range calls {
		client := new(wire)
		calls[i], clients[i] = a.call(id, strconv.Itoa(i), client), new(wire)
		calls[i].openNow()
		following.Go(func() {
			if err := b.Listen(w.ctx, b.get(id, alice), clients[i], ListenOptions{LastEventID: client.lastID()}); err != nil {
				t.Error(err)
			}
		})
	}
	synctest.Wait()
	if n := b.Calling(); n != maxRemoteReads {
		t.Errorf("%d calls wait at the other node, want %d", n, maxRemoteReads)
	}
	for _, c := range calls {
		c.Finish(answerTo(c.Request()))
		time.Sleep(remotePollInterval)
	}
	following.Wait()
	for i, got := range clients {
		if m := got.messages(); len(m) != 1 || m[0].ID() != calls[i].Request() || m[0].Err() != nil {
			t.Errorf("client %d got %d messages, want its answer", i, len(m))
		}
	}
}

// heirIsNamed has a client come back once more with the id that the dead node gave it,
// to the node that goes on with its call, which is then stopped as well.
func heirIsNamed(t *testing.T, w *world) {
	id, _, client := running(w)
	w.die(w.node("a"))
	b, c := w.node("b"), w.node("c")
	behind := func(at *wire, resume func(*Call, ResumePoint) (*mcp.Message, error)) ListenOptions {
		return ListenOptions{LastEventID: at.lastID(), Resume: resume}
	}
	untilStopped := func(c *Call, _ ResumePoint) (*mcp.Message, error) {
		<-c.Context().Done()
		return nil, context.Cause(c.Context())
	}
	first, second := new(wire), new(wire)
	endFirst := b.listen(id, first, behind(client, untilStopped))
	time.Sleep(ownerTimeout + recordEvery + 2*recordInterval)
	endSecond := b.listen(id, second, behind(client, nil))
	limited, cancel := context.WithTimeout(w.ctx, time.Second)
	defer cancel()
	b.Drain(limited)
	synctest.Wait()
	_, _ = endFirst(), endSecond()

	got := new(wire)
	err := c.Listen(w.ctx, c.get(id, alice), got, behind(second, func(c *Call, _ ResumePoint) (*mcp.Message, error) {
		return answerTo(c.Request()), nil
	}))
	if m := got.messages(); err != nil || len(m) != 1 || m[0].ID() != `"call"` || m[0].Err() != nil {
		t.Errorf("elsewhere the client got %d messages, %v, want the answer", len(m), err)
		for _, m := range m {
			t.Logf("%s", m.Bytes())
		}
	}
}
