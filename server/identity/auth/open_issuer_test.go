package auth

import "testing"

func TestAClaimThatStrangersCanHaveDoesNotNarrow(t *testing.T) {
	for entry, want := range map[string]bool{
		"azp=gateway": false, "head_ref=main": false, "ref_path=refs/heads/main": false, "tid=9188040D-6c67-4c5b-b112-36a304b66dad": false,
		"job_workflow_ref=example/ci/.github/workflows/a.yml@refs/heads/main": false,
		"hd=example.org": true, "example-org/team": true, "namespace_id=7": true, "tid=00000000-0000-4000-8000-000000000001": true,
	} {
		if narrows([]string{entry}) != want {
			t.Errorf("%s: narrows is %t", entry, !want)
		}
	}
}
