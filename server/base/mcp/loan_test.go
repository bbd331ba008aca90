package mcp

import (
	"bytes"
	"io"
	"reflect"
	"strings"
	"testing"
)

func lentResult(t *testing.T) *Message {
	t.Helper()
	data := []byte(`{"jsonrpc":"2.0","id":1234,"result":{"content":[{"type":"text","text":"` + strings.Repeat("x", 32<<10) + `"}]}}`)
	m, err := Parse(data, FromUpstream)
	if err != nil {
		t.Fatal(err)
	}
	m.Lend(data)
	return m.TakeID("7")
}

func TestAConsumedResultCannotBeReadAgain(t *testing.T) {
	m := lentResult(t)
	if m.ResultSummary(); m.WithResultSummary(m.ResultSummary()) != m || m.ResultSize() >= m.Size() || m.NeedsInput() {
		t.Fatal("the message has changed")
	}
	m.Consume(func([]byte) error { return nil })
	defer func() {
		if recover() == nil {
			t.Error("the bytes of a reused buffer were returned")
		}
	}()
	m.Bytes()
}

// The test finds the methods by reflection, so that it covers later ones.
func TestEveryMethodThatExposesTheBufferEndsTheLoan(t *testing.T) {
	exposing := 0
	for method := range reflect.TypeFor[*Message]().Methods() {
		if method.Type.NumIn() != 1 || method.Type.NumOut() == 0 || method.Type.Out(0) != reflect.TypeFor[[]byte]() {
			continue
		}
		m := lentResult(t)
		slice := method.Func.Call([]reflect.Value{reflect.ValueOf(m)})[0].Bytes()
		before := bytes.Clone(slice)
		if clear(m.loan().buffer); !bytes.Equal(slice, before) {
			if exposing++; m.loan().state.Load() != retained {
				t.Errorf("%s returns a slice of the buffer, and does not end the loan", method.Name)
			}
		}
	}
	if exposing < 2 {
		t.Errorf("%d methods expose the buffer, want at least Bytes and Result", exposing)
	}
}

func TestARetainedResultSurvivesConsume(t *testing.T) {
	m := lentResult(t)
	want := bytes.Clone(m.Bytes())
	m.Consume(func([]byte) error { return io.EOF })
	m.Consume(func([]byte) error { return nil })
	if !bytes.Equal(m.Bytes(), want) {
		t.Error("the message has changed")
	}
}
