package rest

import "strings"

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
