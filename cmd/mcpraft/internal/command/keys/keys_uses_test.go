package keys

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestWhatALostDiskCostsDependsOnHowManyAreLeft(t *testing.T) {
	for alone, want := range map[int]string{1: "nothing", 2: "force-new-cluster", 3: "all cluster data"} {
		var sealed []adminapi.Sealed
		for i := range 3 {
			sealed = append(sealed, adminapi.Sealed{Kind: adminapi.SealedNode, Keys: []string{"key", "other"}[:min(2, 1+i/alone)]})
		}
		if only := usesOf("key", sealed, []string{"other"}).Only; len(only) != alone || !strings.Contains(only[0].Loss, want) {
			t.Errorf("%d disks open with one key only: %+v, want %q", alone, only, want)
		}
	}
}
