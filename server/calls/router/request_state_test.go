package router

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// macSealer authenticates values without encrypting them, so that its output is reproducible.
type macSealer struct{}

func (macSealer) Seal(purpose string, aad, plain []byte) ([]byte, error) {
	h := hmac.New(sha256.New, append([]byte(purpose), aad...))
	h.Write(plain)
	return append(h.Sum(nil)[:12], plain...), nil
}

func (s macSealer) Open(purpose string, aad, sealed []byte) ([]byte, error) {
	plain := sealed[min(12, len(sealed)):]
	if again, _ := s.Seal(purpose, aad, plain); !bytes.Equal(again, sealed) {
		return nil, errors.New("not authentic")
	}
	return plain, nil
}

func FuzzRequestState(f *testing.F) {
	const golden = "mcpraft-input-1.6diOy_5OxXtj7vBypwFhUwJjInIiAxkH0ARhbAVhZgYBB4GkAWdpbnB1dC0xAmpyb290cy9saXN0A2MidCIEUAEAAAAAAAAAAAAAAAAAAAA"
	want := requestState{Session: "S", Request: `"r"`, Expires: 2000, Last: "l", First: "f", Asked: 1, Open: []openInput{{"input-1", "roots/list", `"t"`, record.ID{1}}}}
	binding, now := []byte("call"), time.UnixMilli(1999)
	if text, _ := want.seal(macSealer{}, binding); text != golden {
		f.Fatalf("the state is encoded as %s", text)
	}
	for _, text := range []string{golden, golden[:len(golden)-1], golden + "\n", golden + "A", statePrefix, ""} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if got, ok := openState(macSealer{}, binding, text, now); ok != (text == golden) || ok && !reflect.DeepEqual(got, want) {
			t.Errorf("%q opens as %+v, %t", text, got, ok)
		}
		if _, ok := openState(macSealer{}, []byte("another call"), text, now); ok {
			t.Errorf("%q was accepted for another call", text)
		}
		if _, ok := openState(macSealer{}, binding, text, now.Add(time.Millisecond)); ok {
			t.Errorf("%q was accepted after it expired", text)
		}
	})
}
