// Package jsonc parses JSON with comments from a user's file. Call [Parse].
package jsonc

import (
	"bytes"
	"fmt"

	"github.com/tailscale/hujson"
)

// maxDepth is also the limit of encoding/json.
const maxDepth = 10_000

// Parse is like [hujson.Parse], which has no limit on nesting and would overflow the stack.
func Parse(text []byte) (hujson.Value, error) {
	for i, depth := 0, 0; i < len(text); i++ {
		switch rest := text[i:]; {
		case rest[0] == '"':
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		case bytes.HasPrefix(rest, []byte("//")):
			comment, _, _ := bytes.Cut(rest, []byte("\n"))
			i += len(comment)
		case bytes.HasPrefix(rest, []byte("/*")):
			comment, _, _ := bytes.Cut(rest[2:], []byte("*/"))
			i += len(comment) + 3
		case rest[0] == ']' || rest[0] == '}':
			depth--
		case rest[0] == '[' || rest[0] == '{':
			if depth++; depth > maxDepth {
				return hujson.Value{}, fmt.Errorf("it is nested more than %d levels deep", maxDepth)
			}
		}
	}
	return hujson.Parse(text)
}
