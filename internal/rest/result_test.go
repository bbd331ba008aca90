package rest

import (
	"net/http"
	"strings"
	"testing"
)

var maskKey = strings.NewReplacer("k/ey", "HIDDEN").Replace

// resultOf returns the result of a write that declares two response headers.
func resultOf(t *testing.T, res Response) string {
	tool, err := Compile(Operation{Name: "tool", Request: "POST /", ResponseHeaders: []string{"X-Next", "Set-Cookie"}})
	if err != nil {
		t.Fatal(err)
	}
	r, _ := tool.Request(nil, Reserved{})
	result, _ := r.Result(res, maskKey)
	return string(result)
}

func TestCutResultHasOnlyWholeLines(t *testing.T) {
	got := resultOf(t, Response{Status: 200, Header: http.Header{"Content-Type": {"text/event-stream"}}, Body: []byte("data: 1\ndata: k/e"), Cut: true})
	if !strings.Contains(got, `"data: 1\n"`) || !strings.Contains(got, "Incomplete") {
		t.Errorf("got %s", got)
	}
}

func TestResult(t *testing.T) {
	for _, c := range []struct {
		status                  int
		contentType, body, want string
	}{
		{200, "application/json", `{ "a": "\u006b\/ey\n", "n": 1.10 }`, `"text":"{\"a\":\"HIDDEN\\n\",\"n\":1.10}"}]}`},
		{200, "text/plain", `[ "\u006b/ey" ]`, `"text":"[ \"HIDDEN\" ]"}]}`},
		{200, "application/x-ndjson", "[1]\n[\"k\\/ey\"]\n", `"text":"[1]\n[\"HIDDEN\"]\n"}]}`},
		{200, "text/plain; charset=iso-8859-1", "caf\xe9", `"text":"café"}]}`},
		{200, "text/plain; charset=us-ascii", "café", `"text":"café"}]}`},
		{200, "application/octet-stream;charset=ISO-8859-1", "caf\xe9", `"blob":"Y2Fm6Q=="}}]}`},
		{200, "application/vnd.example", "text", `"text":"text"}]}`},
		{200, "image/gif", "GIF89a", `"mimeType":"image/gif","data":"R0lGODlh"}]}`},
		{200, "image/gif", "k/ey", `"text":"HIDDEN"}]}`},
		{200, "image/gif", "GIF89a k/ey", `because it contains the upstream's credential."}]}`},
		{200, "application/pdf", "%PDF-1.7", `8 bytes"},{"type":"resource","resource":{"uri":"attachment:///download","mimeType":"application/pdf","blob":"JVBERi0xLjc="}}]}`},
		{200, "application/pdf", "%PDF-k/ey", `because it contains the upstream's credential."}]}`},
		{200, "text/csv; charset=windows-1252", "caf\xe9 \x80", `"text":"café €"}]}`},
		{200, "text/csv", "\xff\xfek\x00/\x00e\x00y\x00", `"text":"HIDDEN"}]}`},
		{200, "text/csv", "caf\xe9", `"mimeType":"text/csv","blob":"Y2Fm6Q=="}}]}`},
		{200, "text/csv; charset=shift_jis", "a\x81", `"blob":"YYE="}}]}`},
		{200, "application/json; charset=iso-8859-1", "%PDF\x00", `"blob":"JVBERgA="}}]}`},
		{200, "application/json", "[\"k\\/ey\",\"\xe9\"]", `because it contains the upstream's credential."}]}`},
		{400, "text/plain", "ung\xfcltig k/ey", `Without its invalid bytes: ungltig HIDDEN"}],"isError":true}`},
		{303, "", "", `"text":"HTTP 303 See Other"}]}`},
		{204, "", "", `"text":"HTTP 204 No Content"}]}`},
		{302, "", "", `"text":"HTTP 302 Found"}],"isError":true}`},
		{401, "text/plain", "bad k/ey", `"text":"HTTP 401 Unauthorized\nbad HIDDEN"}],"isError":true}`},
	} {
		got := resultOf(t, Response{Status: c.status, Header: http.Header{"Content-Type": {c.contentType}}, Body: []byte(c.body)})
		if !strings.HasSuffix(got, c.want) {
			t.Errorf("%d %q: got %s, want %s", c.status, c.body, got, c.want)
		}
	}
}

func TestResultReportsOnlySomeHeaders(t *testing.T) {
	header := http.Header{"Link": {"</?k=k/ey>; rel=next"}, "Etag": {"1"}, "Set-Cookie": {"a=b"}, "X-Next": {"2"}, "X-Other": {"3"}}
	want := `{"content":[{"type":"text","text":"a"},{"type":"text","text":"Link: </?k=HIDDEN>; rel=next\nETag: 1\nX-Next: 2"}]}`
	if got := resultOf(t, Response{Status: 200, Header: header, Body: []byte("a")}); got != want {
		t.Errorf("got %s", got)
	}
}
