package openapi

import (
	"bytes"
	"errors"
	"io"
	"runtime/debug"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/zeebo/xxh3"
)

// maxMemory limits the estimated memory for parsing all files of a description. The parser cannot be
// interrupted, and can need 500 times the size of a file.
const maxMemory = 800 << 20

// Upper bounds of the parser's live memory, in bytes. They are measured; see memory_test.go.
const (
	valueCost   = 190
	stringCost  = 90   // the JSON parser also has a table of distinct strings
	flowCost    = 1400 // the YAML scanner can queue all tokens between brackets before it returns the first
	anchorCost  = 400
	commentCost = 700
)

// reserve accounts for the memory that parsing data needs, and reports whether it is within the limit.
func (l *loader) reserve(data []byte) bool {
	cost, isJSON := jsonCost(data)
	if !isJSON {
		cost = yamlCost(data)
	}
	if l.memory += cost; l.memory > maxMemory {
		return false
	}
	if l.memory > maxMemory/4 { // garbage would otherwise multiply the estimate
		debug.SetMemoryLimit(min(maxMemory, debug.SetMemoryLimit(-1)))
	}
	return true
}

// jsonCost returns false unless data is a valid JSON object. The library parses other files as YAML.
func jsonCost(data []byte) (cost int64, ok bool) {
	d := jsontext.NewDecoder(bytes.NewBuffer(data), jsontext.AllowDuplicateNames(true))
	if d.PeekKind() != '{' {
		return 0, false
	}
	recent := make([]uint64, 1+min(len(data)/8, 1<<17)) // hashes of strings
	for cost = int64(len(data)); ; {
		kind := d.PeekKind()
		if kind != '}' && kind != ']' {
			cost += valueCost
		}
		var text []byte
		var err error
		if kind == '"' || kind == '0' {
			text, err = d.ReadValue()
		} else {
			_, err = d.ReadToken()
		}
		if err != nil {
			return 0, false
		}
		hash := xxh3.Hash(text)
		if slot := &recent[hash%uint64(len(recent))]; *slot != hash || len(text) > 64 { // long strings are not shared
			*slot, cost = hash, cost+stringCost+int64(len(text))
		}
		if d.StackDepth() == 0 {
			_, err := d.ReadToken()
			return cost, errors.Is(err, io.EOF)
		}
	}
}

// yamlCost counts the characters that can start a value. It also counts them inside strings, because
// only the parser knows where a string ends.
func yamlCost(data []byte) int64 {
	cost := 2 * int64(len(data))
	for i, c := range data {
		switch c {
		case ':', '?':
			cost += 2 * valueCost
		case ',', '[':
			cost += flowCost
		case '{':
			if i == 0 || data[i-1] != '/' && data[i-1] != '=' || i+1 < len(data) && data[i+1] == '}' { // not a path parameter
				cost += flowCost
			}
		case '&', '!':
			cost += anchorCost
		case '-':
			if i+1 < len(data) && (data[i+1] <= ' ' || data[i+1] > '~') {
				cost += valueCost
			}
		case '#':
			if i == 0 || data[i-1] != '"' && data[i-1] != '\'' { // not a reference
				cost += commentCost
			}
		}
	}
	return cost
}
