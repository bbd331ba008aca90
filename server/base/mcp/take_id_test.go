package mcp

import (
	"bytes"
	"testing"
)

func FuzzTakeID(f *testing.F) {
	for _, text := range []string{
		`{"jsonrpc":"2.0","id":12345,"result":{"a":1}}`, `{"result":{"a":1},"jsonrpc":"2.0", "id" : 12345 }`,
		`{"id":"abc","result":{},"jsonrpc":"2.0"}`, `{"jsonrpc":"2.0","id":12,"error":{"code":1,"message":"x"}}`,
	} {
		for _, id := range []int64{7, 54321, 1234567} {
			f.Add([]byte(text), id)
		}
	}
	f.Fuzz(func(t *testing.T, text []byte, number int64) {
		m, err := Parse(bytes.Clone(text), FromUpstream)
		if err != nil || m.Kind() == KindNotification {
			return
		}
		id, result := NumberID(number), m.Result()
		want := m.WithID(id)
		got := m.TakeID(id)
		if got.ID() != id || !bytes.Equal(got.Bytes(), want.Bytes()) || !bytes.Equal(got.Result(), want.Result()) || !bytes.Equal(result, want.Result()) {
			t.Errorf("TakeID returns %s with the result %s, want %s", got.Bytes(), got.Result(), want.Bytes())
		}
	})
}
