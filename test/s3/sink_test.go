package s3

import (
	"compress/gzip"
	"io"
	"testing"

	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/auditsink"
)

// A batch that is sent again, since its answer was lost, leaves the object that is there.
func TestSinkStoresEachBatchOnce(t *testing.T) {
	server := Start(t, false)
	bucket := open(t, server.Bucket("audit"))
	target := auditsink.NewBlob(bucket)
	b := &auditsink.Batch{Name: "n1/0000000000000001-0000000000000002", Lines: []auditsink.Line{
		{Row: adminapi.AuditRow{ID: "n1-1"}, JSON: []byte(`{"id":"n1-1"}`)},
		{Row: adminapi.AuditRow{ID: "n1-2"}, JSON: []byte(`{"id":"n1-2"}`)},
	}}
	if err := target.Send(t.Context(), b); err != nil {
		t.Fatal(err)
	}
	server.Kill()
	server.Run()
	if err := target.Send(t.Context(), b); err != nil {
		t.Errorf("the second time: %v", err)
	}
	body, err := bucket.Get(t.Context(), b.Name+".jsonl.gz", blob.Range{})
	if err != nil {
		t.Fatal(err)
	}
	defer body.Close()
	lines, err := gzip.NewReader(body)
	if err != nil {
		t.Fatal(err)
	}
	if text, err := io.ReadAll(lines); err != nil || string(text) != "{\"id\":\"n1-1\"}\n{\"id\":\"n1-2\"}\n" {
		t.Errorf("the object has %q, %v", text, err)
	}
}
