package rest

import (
	"net/http"
	"strings"
	"testing"
)

var maskKey = strings.NewReplacer("k/ey", "HIDDEN").Replace

func TestResult(t *testing.T) {
	for _, c := range []struct {
		status                  int
		contentType, body, want string
	}{
		{200, "application/json", `{ "a": "\u006b\/ey\n", "n": 1.10 }`, `"text":"{\"a\":\"HIDDEN\\n\",\"n\":1.10}"}]}`},
		{200, "text/plain", `[ "\u006b/ey" ]`, `"text":"[ \"HIDDEN\" ]"}]}`},
		{200, "application/x-ndjson", "[1]\n[\"k\\/ey\"]\n", `"text":"[1]\n[\"HIDDEN\"]\n"}]}`},
		{200, "text/plain; charset=iso-8859-1", "caf\xe9", `"text":"café"}]}`},
		{200, "application/vnd.example", "text", `"text":"text"}]}`},
		{200, "image/gif", "GIF89a", `"mimeType":"image/gif","data":"R0lGODlh"}]}`},
		{200, "image/gif", "k/ey", `"text":"HIDDEN"}]}`},
		{200, "application/pdf", "%PDF-1.7", `"text":"Binary response: application/pdf, 8 bytes"}]}`},
		{204, "", "", `"text":"HTTP 204 No Content"}]}`},
		{302, "", "", `"text":"HTTP 302 Found"}],"isError":true}`},
		{401, "text/plain", "bad k/ey", `"text":"HTTP 401 Unauthorized\nbad HIDDEN"}],"isError":true}`},
	} {
		got := string(Result(c.status, http.Header{"Content-Type": {c.contentType}}, []byte(c.body), maskKey))
		if !strings.HasSuffix(got, c.want) {
			t.Errorf("%d %q: got %s, want %s", c.status, c.body, got, c.want)
		}
	}
}

func TestResultReportsOnlySomeHeaders(t *testing.T) {
	header := http.Header{"Link": {"</?k=k/ey>; rel=next"}, "Etag": {"1"}, "Set-Cookie": {"a=b"}}
	want := `{"content":[{"type":"text","text":"a"},{"type":"text","text":"Link: </?k=HIDDEN>; rel=next\nETag: 1"}]}`
	if got := string(Result(200, header, []byte("a"), maskKey)); got != want {
		t.Errorf("got %s", got)
	}
}
