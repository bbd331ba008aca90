package rest

import (
	"strings"
	"time"
)

// A Media is a class of media types that are encoded alike.
type Media int

// The classes, from the least to the most suitable for a model.
const (
	Binary Media = iota
	Text
	Multipart
	URLEncoded
	JSON
)

// MediaOf classifies the value of a Content-Type header.
func MediaOf(contentType string) Media {
	name := mediaName(contentType)
	switch name {
	case "application/x-www-form-urlencoded":
		return URLEncoded
	case "multipart/form-data":
		return Multipart
	}
	syntax := strings.TrimPrefix(name[strings.LastIndexAny(name, "/+")+1:], "x-")
	switch syntax {
	case "json", "amz-json-1.0", "amz-json-1.1":
		return JSON
	case "xml", "yaml", "ndjson", "jsonl", "graphql", "sql", "javascript", "jwt", "csv", "sparql-query":
		return Text
	}
	if strings.HasPrefix(name, "text/") {
		return Text
	}
	return Binary
}

// mediaName returns a media type in lowercase and without parameters.
func mediaName(contentType string) string {
	name, _, _ := strings.Cut(contentType, ";")
	return strings.ToLower(strings.TrimSpace(name))
}

// ReadLimit returns how long a response without a length can stay open after its headers, or 0 if only the
// call's timeout applies. Descriptions rarely declare an endless response, and any type can be one, such as
// a log or a Kubernetes watch. patient is set if the administrator has chosen a timeout.
func (r *Request) ReadLimit(contentType string, patient bool) time.Duration {
	name := mediaName(contentType)
	switch {
	case name == "text/event-stream":
		return 3 * time.Second
	case patient || !r.tool.operation.IsReadOnly(): // closing the connection could cancel a write
		return 0
	case strings.HasSuffix(name, "ndjson"), strings.HasSuffix(name, "jsonl"), strings.HasSuffix(name, "json-seq"),
		strings.HasSuffix(name, "stream+json"), name == "multipart/x-mixed-replace":
		return 10 * time.Second
	}
	return 30 * time.Second
}
