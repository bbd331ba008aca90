package cluster

import (
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestALineOfTheLogReadsAsTheNodeWroteIt(t *testing.T) {
	for line, want := range map[string]string{
		`{"time":"2026-12-21T20:23:58.4Z","level":"WARN","msg":"no \"luck\"","self":"n1","err":"a b","n":7,"ok":true,"g":{"x":"y"},"list":["a"],"level":"x"}`: `n1 | 2026-12-21T20:23:58.400Z WARN msg="no \"luck\"" err="a b" n=7 ok=true g.x=y list="[\"a\"]" level=x`,
		`{"time":"2026-12-21T20:23:58.4Z","level":"INFO","msg":"\u001b[31mred"}`:                                                                              `n1 | 2026-12-21T20:23:58.400Z INFO msg="\x1b[31mred"`,
		`["\u001b"`: `n1 | ["\u001b"`,
	} {
		if got := (nodeLine{"n1", adminapi.NodeLogLine{Line: []byte(line)}}).text(); got != want {
			t.Errorf("%s\nreads\n%s\nwant\n%s", line, got, want)
		}
	}
}
