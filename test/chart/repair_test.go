package chart

import (
	"strings"
	"testing"

	core "k8s.io/api/core/v1"
)

// The guide deletes the claims in this annotation after the repair pod has succeeded.
func TestOnlyARecoveryMakesTheOtherClaimsObsolete(t *testing.T) {
	const others = "data-mcpraft-0 data-mcpraft-2 data-mcpraft-3 data-mcpraft-4"
	for args, want := range map[string]string{
		"offline, force-new-cluster, --yes":                    others,
		"offline, force-new-cluster, --skip-entry, '7', --yes": others,
		"pitr, restore, --to-label=before-upgrade, --yes":      others,
		"snapshot, restore, --latest-backup, --yes":            others,
		"offline, status": "",
		"pitr, verify":    "",
		"offline, force-new-cluster, --yes, --dry-run":                "",
		"offline, force-new-cluster, --dry-run=true":                  "",
		"offline, force-new-cluster, --data-dir=/tmp/a, --yes":        "",
		"offline, force-new-cluster, --yes, --help":                   "",
		"offline, force-new-cluster, -h":                              "",
		"pitr, restore, --latest, --into, /tmp/trial, --yes":          "",
		"pitr, restore, --latest, --set, node.data_dir=/tmp/a, --yes": "",
		"pitr, restore, --latest, --node=other, --yes":                "",
		"pitr, restore, --latest, --set=node.name=other, --yes":       "",
	} {
		r := render(t, "{podAnnotations: {team: a, obsolete-claims: b}, repair: {stop: true, pod: 1, args: ["+args+"]}}")
		annotations := find[*core.Pod](t, decode(t, r.manifest()), "mcpraft-repair").Annotations
		equal(t, args, annotations["obsolete-claims"], want)
		equal(t, "another annotation", annotations["team"], "a")
		equal(t, "the notes delete something", strings.Contains(r["NOTES.txt"], "-n mcp delete"), false)
	}
}

// The guide replaces the volume of pod 0 after a pod with this annotation has succeeded.
func TestATrialRestoreProvesThatTheVolumeIsNotNeeded(t *testing.T) {
	const into = ", --into, /tmp/trial, --yes"
	for args, want := range map[string]string{
		"pitr, restore, --latest" + into:                           "true",
		"pitr, restore, --latest, --keep-revocations=false" + into: "true",
		"snapshot, restore, --latest-backup, --into=/tmp/trial":    "true",
		"pitr, restore, --latest, --yes":                           "",
		"pitr, restore, --latest, --into, /var/lib/mcpraft/a":      "",
		"pitr, restore, --latest, --dry-run" + into:                "",
		"pitr, restore, --latest, --help" + into:                   "",
		"pitr, restore, --latest, -h" + into:                       "",
		"pitr, restore, --latest, --into=/tmp/other" + into:        "",
		"pitr, restore, --latest, --node=other" + into:             "",
		"pitr, restore, --set=node.data_dir=/tmp/a" + into:         "",
		"offline, status": "",
	} {
		r := render(t, "{podAnnotations: {trial-restore: 'true'}, repair: {stop: true, args: ["+args+"]}}")
		pod := find[*core.Pod](t, decode(t, r.manifest()), "mcpraft-repair")
		equal(t, args, pod.Annotations["trial-restore"], want)
		equal(t, args+": mounts the claim", pod.Spec.Volumes[0].PersistentVolumeClaim != nil, want == "")
	}
}
