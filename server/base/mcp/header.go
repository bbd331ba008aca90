package mcp

import (
	"encoding/base64"
	"errors"
	"strings"
	"unicode/utf8"
)

// The HTTP headers of the protocol.
const (
	HeaderSession     = "Mcp-Session-Id"       // legacy
	HeaderVersion     = "MCP-Protocol-Version" // since 2025-06-18
	HeaderMethod      = "Mcp-Method"           // modern
	HeaderName        = "Mcp-Name"             // modern
	HeaderParamPrefix = "Mcp-Param-"           // modern; prefix of mirrored argument headers
	HeaderLastEventID = "Last-Event-ID"        // legacy

	HeaderProcess = "Mcpraft-Process" // names the client's own process; see docs/format/client-process.md
)

const (
	sentinelOpen  = "=?base64?"
	sentinelClose = "?="
)

// EncodeHeader encodes value for Mcp-Name and Mcp-Param-* headers. A value is unchanged if it is
// printable ASCII without surrounding white space and does not look encoded. Otherwise it is
// base64-encoded between the sentinels.
func EncodeHeader(value string) string {
	if isPlainHeader(value) && !looksEncoded(value) {
		return value
	}
	return sentinelOpen + base64.StdEncoding.EncodeToString([]byte(value)) + sentinelClose
}

// DecodeHeader is the inverse of EncodeHeader. It removes surrounding white space, which is part of
// the header syntax.
func DecodeHeader(header string) (string, error) {
	header = strings.Trim(header, " \t")
	if !looksEncoded(header) {
		if !isPlainHeader(header) {
			return "", errors.New("the value has characters that are not allowed in a header; it must be encoded as =?base64?…?=")
		}
		return header, nil
	}
	encoded := header[len(sentinelOpen) : len(header)-len(sentinelClose)]
	plain, err := base64.StdEncoding.Strict().DecodeString(encoded)
	if err != nil {
		return "", errors.New("the text between =?base64? and ?= is not base64")
	}
	if !utf8.Valid(plain) {
		return "", errors.New("the text between =?base64? and ?= does not decode to UTF-8")
	}
	return string(plain), nil
}

func looksEncoded(s string) bool {
	return len(s) >= len(sentinelOpen)+len(sentinelClose) && strings.HasPrefix(s, sentinelOpen) && strings.HasSuffix(s, sentinelClose)
}

// isPlainHeader reports whether s is empty, or printable ASCII without surrounding white space.
func isPlainHeader(s string) bool {
	for i := range len(s) {
		blank := s[i] == ' ' || s[i] == '\t'
		if blank && (i == 0 || i == len(s)-1) || !blank && (s[i] < 0x21 || s[i] > 0x7e) {
			return false
		}
	}
	return true
}
