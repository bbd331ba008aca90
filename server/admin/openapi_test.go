package admin

import (
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

type description struct {
	Paths      map[string]map[string]any `yaml:"paths"`
	Components struct {
		Schemas map[string]schema `yaml:"schemas"`
	} `yaml:"components"`
}

type schema struct {
	Properties map[string]any `yaml:"properties"`
}

func openAPI(t *testing.T) (d description, text string) {
	t.Helper()
	data, err := os.ReadFile("../../docs/api/openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if err := yaml.Unmarshal(data, &d); err != nil {
		t.Fatal(err)
	}
	return d, string(data)
}

func TestEveryRouteIsDescribedAndNothingElse(t *testing.T) {
	defer func(kinds []*record.Kind) { record.Kinds = kinds }(record.Kinds)
	record.Kinds = nil // their routes have one common description
	d, _ := openAPI(t)
	var described []string
	operations := map[string]bool{}
	for path, item := range d.Paths {
		for method, operation := range item {
			if method == "parameters" {
				continue
			}
			described = append(described, strings.ToUpper(method)+" "+path)
			id, _ := operation.(map[string]any)["operationId"].(string)
			operations[id] = true
		}
	}
	slices.Sort(described)
	var served []string
	for _, pattern := range newFixture(t, refusing{}).api.served {
		served = append(served, strings.ReplaceAll(pattern, "...}", "}"))
	}
	slices.Sort(served)
	if !slices.Equal(described, served) {
		t.Errorf("described and served routes differ\ndescribed: %q\nserved:    %q", described, served)
	}
	for _, o := range adminapi.Operations() {
		if !operations[o.Name] {
			t.Errorf("operation %s is not described", o.Name)
		}
	}
}

func TestEveryFieldIsDescribed(t *testing.T) {
	d, _ := openAPI(t)
	for name, v := range map[string]any{
		"Entry": adminapi.Entry{}, "EntrySpec": adminapi.EntrySpec{}, "Session": adminapi.Session{}, "SessionSpec": adminapi.SessionSpec{},
		"CreatedSession": adminapi.CreatedSession{}, "SessionSettings": adminapi.SessionSettings{}, "Upstream": adminapi.Upstream{}, "Catalogue": adminapi.Catalogue{}, "TokenRotation": adminapi.TokenRotation{},
		"Sandbox": adminapi.Sandbox{}, "SandboxStatus": adminapi.SandboxStatus{}, "ProcessNetwork": adminapi.ProcessNetwork{}, "HostUse": adminapi.HostUse{},
		"Quarantined": adminapi.Quarantined{},

		"IncompatibleTool": adminapi.IncompatibleTool{},

		"UpstreamOrigin": record.UpstreamOrigin{}, "SearchResult": adminapi.SearchResult{}, "Update": adminapi.Update{}, "EntryReference": adminapi.EntryReference{},

		"UpstreamSpec": adminapi.UpstreamSpec{}, "Process": adminapi.Process{}, "UpstreamLog": adminapi.UpstreamLog{}, "LogLine": adminapi.LogLine{}, "MissingLog": adminapi.MissingLog{}, "Pools": adminapi.Pools{}, "PoolState": adminapi.PoolState{}, "Pool": adminapi.Pool{}, "Member": adminapi.Member{}, "Leader": adminapi.Leader{}, "Cluster": adminapi.Cluster{},
		"Status": adminapi.Status{}, "ClusterStatus": adminapi.ClusterStatus{}, "MemberStatus": adminapi.MemberStatus{}, "Me": adminapi.Me{}, "Digest": adminapi.Digest{}, "DigestCheck": adminapi.DigestCheck{}, "Worker": adminapi.Worker{}, "Check": adminapi.Check{},
		"CallSummary": adminapi.CallSummary{},

		"AuditRow": adminapi.AuditRow{}, "AuditDetails": adminapi.AuditDetails{}, "AuditSettings": adminapi.AuditSettings{}, "AuditRule": adminapi.AuditRule{}, "AuditState": adminapi.AuditState{},
		"AuditRoom": adminapi.AuditRoom{}, "AuditVerification": adminapi.AuditVerification{}, "AuditChain": adminapi.AuditChain{}, "AuditFinding": adminapi.AuditFinding{},
		"Health": adminapi.Health{}, "Receipt": adminapi.Receipt{}, "Principal": adminapi.Principal{},
		"Token": adminapi.Token{}, "TokenSpec": adminapi.TokenSpec{}, "CreatedToken": adminapi.CreatedToken{},
		"LoginSpec": adminapi.LoginSpec{}, "UpstreamLogin": adminapi.UpstreamLogin{}, "LoginOptions": adminapi.LoginOptions{}, "LoginAttempt": adminapi.LoginAttempt{},
		"ConnectSpec": adminapi.ConnectSpec{}, "Connection": adminapi.Connection{}, "RemovedConnections": adminapi.RemovedConnections{},
		"Document": adminapi.Document{}, "ApplySpec": adminapi.ApplySpec{}, "Plan": adminapi.Plan{}, "PlannedChange": adminapi.PlannedChange{},
		"ConversionSpec": adminapi.ConversionSpec{}, "Conversion": adminapi.Conversion{}, "ConvertedTool": adminapi.ConvertedTool{}, "SkippedOperation": adminapi.SkippedOperation{}, "SecurityScheme": adminapi.SecurityScheme{},
		"UpstreamTestResult": adminapi.UpstreamTestResult{}, "KindInfo": adminapi.KindInfo{}, "Export": adminapi.Export{}, "Owners": adminapi.Owners{}, "OwnedObject": adminapi.OwnedObject{},
		"SignIn": adminapi.SignIn{}, "SignedOut": adminapi.SignedOut{}, "Task": adminapi.Task{},
		"Offboarded": adminapi.Offboarded{}, "OffboardSpec": adminapi.OffboardSpec{}, "ReleasedAddress": adminapi.ReleasedAddress{}, "ReleaseSpec": adminapi.ReleaseSpec{},
		"UsageCounts": adminapi.UsageCounts{}, "UsageRow": adminapi.UsageRow{}, "UsageReport": adminapi.UsageReport{}, "UsageCoverage": adminapi.UsageCoverage{}, "UsageGap": adminapi.UsageGap{},
		"UnusedReport": adminapi.UnusedReport{}, "UnusedKind": adminapi.UnusedKind{}, "UnusedItem": adminapi.UnusedItem{}, "Impact": adminapi.Impact{}, "ImpactItem": adminapi.ImpactItem{},
		"GuardrailDecision": adminapi.GuardrailDecision{}, "GuardrailTestSpec": adminapi.GuardrailTestSpec{}, "GuardrailTest": adminapi.GuardrailTest{}, "GuardrailStatus": adminapi.GuardrailStatus{}, "GuardrailCounts": adminapi.GuardrailCounts{},
		"TaintedCaller": adminapi.TaintedCaller{}, "Taint": adminapi.Taint{}, "RemovedTaints": adminapi.RemovedTaints{}, "Approval": adminapi.Approval{}, "Decision": adminapi.Decision{}, "DecisionSpec": adminapi.DecisionSpec{},
		"NewCredential": adminapi.NewCredential{}, "Credential": adminapi.Credential{},
		"Virtual": adminapi.Virtual{}, "VirtualSpec": adminapi.VirtualSpec{}, "VirtualItem": adminapi.VirtualItem{}, "ShownItem": adminapi.ShownItem{}, "LeftItem": adminapi.LeftItem{},
		"Tool": adminapi.Tool{}, "Hidden": adminapi.Hidden{}, "HideToolsSpec": adminapi.HideToolsSpec{}, "HiddenTools": adminapi.HiddenTools{}, "Definition": adminapi.Definition{}, "JudgeSpec": adminapi.JudgeSpec{},
		"Access": adminapi.Access{}, "AccessChange": adminapi.AccessChange{}, "AccessSettings": adminapi.AccessSettings{}, "AccessSettingsChange": adminapi.AccessSettingsChange{}, "AccessRemoval": adminapi.AccessRemoval{}, "RemovedGrant": adminapi.RemovedGrant{},
		"RoleSpec": adminapi.RoleSpec{}, "Role": adminapi.Role{}, "HeldRole": adminapi.HeldRole{}, "TokenRoles": adminapi.TokenRoles{}, "GrantSpec": adminapi.GrantSpec{}, "Grant": adminapi.Grant{}, "BlockSpec": adminapi.BlockSpec{}, "Block": adminapi.Block{},
		"ChangedAccess": adminapi.ChangedAccess{}, "ChangedRule": adminapi.ChangedRule{}, "ExplainSpec": adminapi.ExplainSpec{}, "Somebody": adminapi.Somebody{}, "Explanation": adminapi.Explanation{}, "Holder": adminapi.Holder{}, "Identity": adminapi.Identity{},
		"Review": adminapi.Review{}, "Reviewed": adminapi.Reviewed{}, "Reason": adminapi.Reason{}, "Refusal": adminapi.Refusal{},
		"CacheRule": adminapi.CacheRule{}, "CacheStatus": adminapi.CacheStatus{}, "NodeCache": adminapi.NodeCache{}, "CacheLevel": adminapi.CacheLevel{}, "CacheUse": adminapi.CacheUse{}, "CacheCleared": adminapi.CacheCleared{},
		"Limit": adminapi.Limit{}, "LimitSpec": adminapi.LimitSpec{}, "LimitUse": adminapi.LimitUse{},
		"WorkLine": adminapi.WorkLine{}, "Backup": adminapi.Backup{}, "BackupHold": adminapi.BackupHold{}, "BackupCheck": adminapi.BackupCheck{},
		"BackupStatus": adminapi.BackupStatus{}, "BackupVerified": adminapi.BackupVerified{}, "BackupPruning": adminapi.BackupPruning{}, "BackupVerdict": adminapi.BackupVerdict{}, "BackupProbe": adminapi.BackupProbe{}, "BackupStep": adminapi.BackupStep{},
	} {
		want := slices.Sorted(slices.Values(jsonNames(reflect.TypeOf(v))))
		got := slices.Sorted(maps.Keys(d.Components.Schemas[name].Properties))
		if !slices.Equal(got, want) {
			t.Errorf("schema %s has %q, the type has %q", name, got, want)
		}
	}
}

func jsonNames(t reflect.Type) []string {
	var names []string
	for _, f := range reflect.VisibleFields(t) { // like encoding/json, this omits shadowed fields
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "-" && !f.Anonymous {
			names = append(names, name)
		}
	}
	return names
}

func TestEveryErrorCodeIsDescribed(t *testing.T) {
	_, text := openAPI(t)
	for k := fault.Kind(1); k.Known(); k++ {
		if !strings.Contains(text, k.String()) {
			t.Errorf("code %s is not described", k)
		}
	}
}
