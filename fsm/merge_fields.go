package fsm

import (
	"reflect"
	"slices"
	"strings"
)

// fieldRules declares what a restore that keeps revocations does if a field has changed after the restored
// point. Each list has field names, separated by spaces. A field in no list counts as exclusive, and fails
// TestEveryFieldDeclaresItsMerge.
type fieldRules struct {
	rewound   string // no value allows more than another value, so the restored value returns
	merged    string // the kind's mergeFunc, or package recovery, preserves the stricter value or the fact
	exclusive string // neither value is known to allow less, so the record becomes unavailable
	reported  string // neither value is known to be stricter, but no call depends on it; the plan asks for a check
}

const stamps = " Created Updated Revision"

// mergeRules has the rules of every struct in the records that a restore compares, by type name. The rule
// of a list or a map also covers its elements.
var mergeRules = map[string]fieldRules{
	"Upstream": {
		rewound: "Alias RequestTimeout FailoverTimeout Pool HealthCheck Recovery Metadata Plain RestartRequests Origin OpenAPI Locks Balance" + stamps,
		merged:  "Disabled SessionMode Files Pin Cache RequireSandbox ForwardHeaders Operations MaxResult WithholdIncompatible EventWebhooks",
		exclusive: "Transport URL FallbackURLs SealedURLs Weights Command Package HostHeader ServerName ServerCA " +
			"Credential ClientCredential HeaderCredential SecretRef IdentityHeader ProtocolVersion Overrides",
	},
	"ToolOverride":   {exclusive: "Tools Except Set Hint"},
	"Pool":           {rewound: "Size MaxOverflow KeepAlive Timeout"},
	"HealthCheck":    {rewound: "Interval Timeout Threshold"},
	"CacheRule":      {merged: "What Name Public TTL IgnoreEvents IgnoreWrites EvenIfItWrites", rewound: "MaxSize WriteThrough"},
	"UpstreamOrigin": {rewound: "Source Name Version Digest Variant Inputs"},
	"Package":        {exclusive: "Source Bin Args Env PersonalEnv"},
	"PackageSource":  {exclusive: "Name Extras With Python Prerelease"},
	"PackageLock":    {rewound: "Source Python Digest Bytes"},
	"OperationSet":   {merged: "Digest Bytes"},
	"Operation":      {rewound: "Description", exclusive: "Name Request ReadOnly Accept Arguments OtherRoutes Fixed ResponseHeaders"},
	"Argument":       {exclusive: "In Name Required Style Explode Slashes ContentType Encoding Value Schema EncodedSlashes Insert"},
	"Field":          {exclusive: "Style Explode ContentType File Filename"},
	"Credential": {
		rewound: "Name Token TokenExpires CertificateExpires" + stamps, merged: "Secret Login",
		exclusive: "Kind Header TokenURL ClientID Scopes Resource CertificateSubject Query User Basic AuthMethod Issuer ClientAssertion Variables",
	},
	"Login": {
		rewound: "RegisterURL RedirectURL Registration AuthMethod Catalog ClientRejected", merged: "Generation",
		exclusive: "Personal Origins Issuer AuthorizeURL RevokeURL Params NamesIssuer Explicit OmitResource",
	},
	"Virtual":     {rewound: "Name Title Instructions" + stamps, merged: "Items"},
	"VirtualItem": {rewound: "As Title Description Pinned", merged: "Of"},
	"Limit":       {rewound: "Name" + stamps, merged: "Window Limit Burst Algorithm Per Subjects Resources Refuse Wait"},

	"Object": {rewound: "Kind Name" + stamps, merged: "Spec"},
	"Guardrail": {rewound: "Description", reported: "Notify NotifyFormat NotifyCredential NotifyURLCredential", merged: "On Except Who When Credential " +
		"Detect Patterns MaxSize Webhook AuthZEN MayChange Timeout OnError In Action Observe Taint For By Approvals DecideWithin UseWithin NotifyArguments QualifiedIDs"},
	"Listing": {rewound: "Title Description Contact RequestURL", merged: "VisibleTo Public Status", exclusive: "Server Document"},
	"Source":  {merged: "Disabled", exclusive: "URL Credential"},

	"HiddenTools":     {rewound: "Revision", merged: "Rules"},
	"HidingRule":      {rewound: "By At", merged: "Of Shown"},
	"Firewall":        {rewound: "By At Revision", merged: "Deny Rules"},
	"FirewallRule":    {rewound: "Comment", merged: "Protocol Source Destination Port Deny"},
	"AuditSettings":   {rewound: "Revision", merged: "Calls Drop Usage TotalsByDefault Rules", reported: "MaxAge MaxBytes"},
	"AuditRule":       {merged: "Subjects On Level Arguments Fields Before Errors"},
	"SessionSettings": {rewound: "CleanupInterval TombstoneTTL Backend", merged: "TTL MaxTotal MaxPerPrincipal"},
	"KeyRing":         {rewound: "Updated Revision", merged: "Sealed"},
	"Review":          {rewound: "Alias Seen Approved By At Revision", merged: "Rejected"},
	"Seen":            {rewound: "Key Generation Pages"},

	"Principal":      {merged: "Issuer Subject"},
	"Token":          {rewound: "Name Sessions Created Revision", merged: "Admin Scopes Expires Roles", exclusive: "Hash KeyID Declared Principal ClientID Creators Limited Owned"},
	"HeldRole":       {merged: "Role On BuiltIn"},
	"Role":           {rewound: "Name Description" + stamps, merged: "Permissions Resources When"},
	"Grant":          {rewound: "Subject Role By At Revision", merged: "On Scopes Expires Also"},
	"GrantPart":      {merged: "On Scopes Expires"},
	"Block":          {rewound: "Subject Reason By At Revision", merged: "Until Kind"},
	"Access":         {rewound: "Roles Grants Blocks Revision", merged: "Settings"},
	"AccessSettings": {merged: "Mode Disclose MaxStaleness"},
	"User":           {rewound: "Principal Profile SignIns Addresses FirstSeen SignedOut BrowserSignedOut", merged: "Identity Revoked Rejected Erased Accounts Released ErasedAddress OtherSubjects"},
	"Profile":        {rewound: "Groups Identity"},
	"Identity":       {merged: "Name Username Email Status Issued Account"},
	"Account":        {merged: "Client Sub"},
	"Address":        {merged: "Hash Owner Others Renamed"},
	"IssuerHistory":  {merged: "Name IDs Claims ClaimChanged"},
	"Erasure":        {rewound: "By Revision", merged: "Of At"},
	"RevokedNode":    {merged: "Node Cutoff"},
	"Taints":         {merged: "Key List"},
	"TaintKey":       {merged: "User Client"},
	"Taint":          {merged: "Name Expires"},

	"Session": {merged: "State ByAdmin Reason", rewound: "ID Principal ClientID Created LastActive TTL Protocol Capabilities Metadata OwnerNode " +
		"Transport AuthMethod Ended Revision Endpoint ClientInfo LogLevel Attachments Tasks"},
	"Attachment":    {rewound: "Alias Protocol Session Subscriptions Events Site Cookies Login Replica Address"},
	"Connection":    {rewound: "Checked", merged: "Key Generation Tokens Scopes Upstream Login Version Created Used By WantedScopes NeedsLogin Refresh"},
	"ConnectionKey": {merged: "Credential User"},
	"Tokens":        {merged: "Sealed Issued Expires Refreshable"},
	"Refresh":       {merged: "Node Process At Failures Reason Forced"},
	"Approval": {merged: "Binding Requester Client Server Tool Guardrails Needed Self DecideWithin UseWithin Announce ID Timeline State " +
		"Decisions Round UsedBy Created Updated Expires SentAt"},
	"Party":    {merged: "Principal Creators"},
	"Timeline": {merged: "Number Salt"},
	"Decision": {merged: "By Allow Reason At"},
	"Usage":    {merged: "Limit Key Window Used"},
	"Task": {merged: "ID Principal Endpoint Server Tool Retention Status Owner Resumable State Timeline Expires Staged Pages Bytes " +
		"ToolError Reason Read Bindings" + stamps},
	"TaskOwner": {merged: "Node Process"},

	"DirectoryUser":    {merged: "Issuer Subject ID State Names Groups Deactivated Dormant Stamp"},
	"DirectoryNames":   {merged: "UserName DisplayName Formatted Family Given Middle Prefix Suffix Emails"},
	"DirectoryEmail":   {merged: "Value Type Primary"},
	"DirectoryStamp":   {merged: "Created Modified Version Reduced"},
	"DirectoryGroup":   {merged: "Issuer ID DisplayName ExternalID Stamp"},
	"DirectorySummary": {merged: "Issuer Users Inactive Deleted Unlinked Groups Writes LastRequest"},
}

// Conflicts names the fields that differ between two versions of a record, and that a restore can neither
// rewind nor merge. A restore that keeps revocations must make such a record unavailable.
func Conflicts[T any](restored, later *T) []string {
	return conflicts(reflect.ValueOf(restored).Elem(), reflect.ValueOf(later).Elem())
}

func conflicts(restored, later reflect.Value) (names []string) {
	rules := mergeRules[restored.Type().Name()]
	decided := strings.Fields(rules.rewound + " " + rules.merged + " " + rules.reported)
	for field, value := range restored.Fields() {
		switch other := later.FieldByIndex(field.Index); {
		case reflect.DeepEqual(value.Interface(), other.Interface()):
		case !slices.Contains(decided, field.Name):
			names = append(names, fieldName(field.Name))
		case value.Kind() == reflect.Struct:
			names = append(names, conflicts(value, other)...)
		}
	}
	return names
}
