package record

import (
	"encoding/hex"
	"slices"
	"testing"
)

// packedRows is the example in docs/format/usage.md.
const packedRows = "040363726d0161" + "0201000005a09c01" + "050162" + "010001000000"

func TestUsageRowsShareLeadingNames(t *testing.T) {
	var rows UsageRows
	rows.Merge(UsageRows{
		{Server: "crm", Item: "b", Counts: UsageCounts{Calls: 1, Denied: 1}},
		{Server: "crm", Item: "a", Counts: UsageCounts{Calls: 1, Micros: 5, LastUsed: 20_000}},
		{Server: "crm", Item: "a", Counts: UsageCounts{Calls: 1, Errors: 1, LastUsed: 19_999}},
	}, MaxUsageRows)
	if data, _ := rows.MarshalBinary(); hex.EncodeToString(data) != packedRows {
		t.Errorf("encoded as %x, want %s", data, packedRows)
	}
}

func FuzzUsageRows(f *testing.F) {
	example, _ := hex.DecodeString(packedRows)
	for n := range len(example) + 1 {
		f.Add(example[:n])
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var rows, again UsageRows
		if rows.UnmarshalBinary(data) != nil {
			return
		}
		data, _ = rows.MarshalBinary()
		if err := again.UnmarshalBinary(data); err != nil || !slices.Equal(rows, again) {
			t.Errorf("%v became %v, %v", rows, again, err)
		}
	})
}
