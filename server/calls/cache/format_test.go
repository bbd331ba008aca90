package cache

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"reflect"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

var rewrite = flag.Bool("rewrite", false, "write the golden file")

var sampleEntry = &entry{
	receivedAt: time.UnixMilli(1_800_000_000_000), ttl: 5 * time.Minute, stamp: stamp{{Process: 7, Events: 3}, {Process: 1 << 40, Events: 1}},
	latency: 80 * time.Millisecond, result: []byte(`{"content":[]}`),
}

func TestBytesAreThoseOfTheFormat(t *testing.T) {
	r := search("alice", 1)
	public := publicKey(&r, 8, 2)
	private := public.of(r.Principal, &r.Holding, "")
	encoded, err := sampleEntry.encode()
	if err != nil {
		t.Fatal(err)
	}
	message, err := record.Encode(invalidationBatch{Count: count{Process: 7, Events: 3}, Events: []event{{Tag: tagOf("crm", "written"), Number: 3}}, Holds: map[string]uint64{"crm": 8}})
	if err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprintf("public key %x\nprivate key %x\nentry %s\nnews %x\ntags %d %d %d\n", public, private, hex.EncodeToString(encoded), message, tagAll, tagOf("crm"), tagOf("crm", "resource", "doc://a"))
	const file = "testdata/format.golden"
	if *rewrite {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(file); err != nil || got != string(want) {
		t.Errorf("got\n%swant\n%s%v", got, want, err)
	}
	if _, err := decodeEntry(append([]byte{2}, encoded[1:]...)); err == nil {
		t.Error("an entry of an unknown version was read")
	}
}

func keyOf(params string) key {
	r := request("alice", mcp.ToolsCall, "search", params)
	return publicKey(&r, 1, 1)
}

func TestOnlyOrderBlanksAndMetaDoNotMatter(t *testing.T) {
	base := keyOf(`{"arguments":{"a":1,"b":[{"c":"x","d":null},2]}}`)
	for params, same := range map[string]bool{
		`{ "arguments" : { "b" : [ { "d":null, "c":"x" } , 2 ], "a" : 1 } }`:           true,
		`{"_meta":{"progressToken":1},"arguments":{"a":1,"b":[{"c":"x","d":null},2]}}`: true,
		`{"arguments":{"a":1.0,"b":[{"c":"x","d":null},2]}}`:                           false,
		`{"arguments":{"a":"1","b":[{"c":"x","d":null},2]}}`:                           false,
		`{"arguments":{"a":1,"b":[2,{"c":"x","d":null}]}}`:                             false,
		`{"arguments":{"a":1,"b":[{"c":"x ","d":null},2]}}`:                            false,
		`{"arguments":{"a":1,"b":[{"c":"x"},2]}}`:                                      false,
		`{"arguments":{"_meta":1,"a":1,"b":[{"c":"x","d":null},2]}}`:                   false,
	} {
		if (keyOf(params) == base) != same {
			t.Errorf("%s: the same key is not %t", params, same)
		}
	}
}

func TestEverythingElseMatters(t *testing.T) {
	seen := make(map[key]int)
	for i, change := range []func(*Request){
		func(*Request) {},
		func(r *Request) { r.Server = "docs" },
		func(r *Request) { r.Modern = true },
		func(r *Request) { r.Version = "2025-06-18" },
		func(r *Request) { r.Capabilities = []byte(`{"elicitation":{}}`) },
		func(r *Request) { r.Message = mcp.Request(r.Message.ID(), mcp.ResourcesRead, r.Message.Params()) },
	} {
		r := search("alice", 1)
		change(&r)
		k := publicKey(&r, 1, 1)
		for _, k := range []key{
			k.of(record.Principal{}, &record.Holding{Since: 1}, ""), k.of(record.Principal{}, &record.Holding{Holder: record.Holder{Term: 1}}, ""),
			k, publicKey(&r, 2, 1), publicKey(&r, 1, 2), k.of(record.Principal{}, &r.Holding, ""),
			k.of(record.Principal{Issuer: "a", Subject: "bc"}, &r.Holding, ""), k.of(record.Principal{Issuer: "ab", Subject: "c"}, &r.Holding, ""), k.of(record.Principal{Issuer: "a", Subject: "b"}, &r.Holding, "c"),
		} {
			if before, ok := seen[k]; ok {
				t.Errorf("changes %d and %d have a key in common", before, i)
			}
			seen[k] = i
		}
	}
}

// FuzzKey holds that parameters with one key say the same, and that blanks change no key.
func FuzzKey(f *testing.F) {
	f.Add(`{"a":1,"b":[{}]}`, `{"b":[{ }],"a":1,"_meta":{}}`)
	f.Add(`{"a":"1,\"b\":2"}`, `{"a":"1","b":2}`)
	f.Add(`{"a":[[],1]}`, `{"a":[[1]]}`)
	meaning := func(params string) (m map[string]any, ok bool) {
		if _, err := mcp.ParseObject([]byte(params)); err != nil || params[0] != '{' {
			return nil, false
		}
		d := json.NewDecoder(bytes.NewReader([]byte(params)))
		d.UseNumber()
		ok = d.Decode(&m) == nil
		delete(m, "_meta")
		return m, ok
	}
	f.Fuzz(func(t *testing.T, a, b string) {
		x, ok := meaning(a)
		if !ok {
			return
		}
		var spaced bytes.Buffer
		if err := json.Indent(&spaced, []byte(a), "", " "); err != nil || keyOf(spaced.String()) != keyOf(a) {
			t.Errorf("blanks change the key of %s: %v", a, err)
		}
		if y, ok := meaning(b); ok && keyOf(a) == keyOf(b) && !reflect.DeepEqual(x, y) {
			t.Errorf("%s and %s have one key", a, b)
		}
	})
}

// FuzzEntry holds that whatever is read as an entry can be shown, and stays the same when it is written again.
func FuzzEntry(f *testing.F) {
	for _, result := range []string{`{"content":[]}`, ` {"ttlMs":1e9,"_meta":3} `, `[]`} {
		e := *sampleEntry
		e.result = []byte(result)
		encoded, err := e.encode()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(encoded)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		e, err := decodeEntry(data)
		if err != nil {
			return
		}
		if shown := e.responseTo(mcp.Request("1", mcp.ResourcesRead, nil), inRedis, time.Now()).Result(); !json.Valid(shown) || mcp.Meta(shown, MetaCache) == nil {
			t.Errorf("it is shown as %s", shown)
		}
		encoded, err := e.encode()
		if err != nil {
			t.Fatal(err)
		}
		again, err := decodeEntry(encoded)
		if err != nil || !again.receivedAt.Equal(e.receivedAt) || again.ttl != e.ttl || again.latency != e.latency || fmt.Sprint(again.stamp) != fmt.Sprint(e.stamp) || !bytes.Equal(again.result, e.result) {
			t.Errorf("%+v became %+v, %v", e, again, err)
		}
	})
}
