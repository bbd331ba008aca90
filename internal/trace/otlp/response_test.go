package otlp

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

func response(status int, media, body string) *http.Response {
	return &http.Response{StatusCode: status, Header: http.Header{"Content-Type": {media}}, Body: io.NopCloser(strings.NewReader(body))}
}

func TestOnlyAnOTLPResponseMeansDelivered(t *testing.T) {
	const protobuf, json = "application/x-protobuf", "application/json; charset=utf-8"
	for name, c := range map[string]struct {
		status      int
		media, body string
		outcome     Outcome
		rejected    int
		reason      string
	}{
		"empty":                 {200, protobuf, "", Accepted, 0, ""},
		"no content":            {204, "", "", Accepted, 0, ""},
		"empty partial":         {200, protobuf, "\x0a\x00", Accepted, 0, ""},
		"future field":          {200, protobuf, "\x10\x01", Accepted, 0, ""},
		"JSON":                  {200, json, `{"partialSuccess":{}}`, Accepted, 0, ""},
		"partial":               {200, protobuf, "\x0a\x07\x08\x02\x12\x03old", Accepted, 2, "OLD"},
		"partial in JSON":       {200, json, `{"partialSuccess":{"rejectedLogRecords":"1","errorMessage":"old"}}`, Accepted, 1, "OLD"},
		"partial spans in JSON": {200, json, `{"partialSuccess":{"rejectedSpans":2,"errorMessage":"old"}}`, Accepted, 2, "OLD"},
		"partial of all":        {200, protobuf, "\x0a\x02\x08\x03", BadData, 0, "whole request"},
		"sign-in page":          {200, "text/html", "<html>", Misconfigured, 0, "TEXT/HTML"},
		"empty page":            {200, "text/html", "", Misconfigured, 0, "not with an OTLP"},
		"page without type":     {200, "", "<!doctype html>", Misconfigured, 0, "not with an OTLP"},
		"text that decodes":     {200, "text/plain", "hi", Misconfigured, 0, "not with an OTLP"},
		"other JSON":            {200, json, `{"error":"sign in"}`, Misconfigured, 0, "not with an OTLP"},
		"redirect":              {302, "text/html", "<a>", Misconfigured, 0, "302 Found"},
		"status":                {400, protobuf, "\x08\x03\x12\x03bad", BadData, 0, "400 Bad Request: BAD"},
		"status in JSON":        {401, json, `{"code":16,"message":"bad"}`, Misconfigured, 0, "401 Unauthorized: BAD"},
		"too large, with text":  {413, "text/plain", "bad\n", BadData, 0, "Large: BAD"},
		"busy":                  {503, "", "", Unavailable, 0, "503"},
	} {
		got := Read(response(c.status, c.media, c.body), 3, strings.ToUpper)
		if got.Outcome != c.outcome || got.Rejected != c.rejected || !strings.Contains(got.Reason, c.reason) || (got.Reason == "") != (c.reason == "") {
			t.Errorf("%s: got %+v, want %+v", name, got, c)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add(200, "application/x-protobuf", "\x0a\x07\x08\x02\x12\x03old")
	f.Add(400, "application/json", `{"message":"bad"}`)
	f.Fuzz(func(t *testing.T, status int, media, body string) {
		got := Read(response(status, media, body), 3, strings.ToUpper)
		if got.Rejected < 0 || got.Rejected >= 3 || got.Outcome == Accepted && status/100 != 2 {
			t.Errorf("got %+v", got)
		}
	})
}
