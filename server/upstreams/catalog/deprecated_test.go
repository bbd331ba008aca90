package catalog

import "testing"

func TestSoundAcceptsOnlyItemsThatNeedNoRepair(t *testing.T) {
	for raw, want := range map[string]bool{
		`{"name": "t", "inputSchema": {"type": "object"}}`:                true,
		`{"name": "t", "inputSchema": {"type": "object"}, "title": null}`: false,
		`{"inputSchema": {"type": "object"}}`:                             false,
		``:                                                                false,
	} {
		if got := Sound(Tool, []byte(raw), false); got != want {
			t.Errorf("Sound(%s) = %v", raw, got)
		}
	}
}
