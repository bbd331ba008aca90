package record

// Purposes of the values that records store sealed under the key ring. A value can be opened only
// with the purpose that it was sealed with, so these strings must never change. Add each new kind
// of value to sealedValues in server/identity/auth, which retains the value's key in the ring and opens the
// value during a drill.
const (
	PurposeCredential      = "upstream credential"   // Credential.Secret, bound to its name
	PurposeAccessToken     = "upstream access token" // Credential.Token, bound to its name
	PurposeUpstreamURLs    = "upstream URLs"         // Upstream.SealedURLs, bound to the alias
	PurposeUpstreamSession = "upstream session"      // the sealed fields of Attachment and Call, bound to the session ID
	PurposeConnection      = "connection"            // Connection.Tokens.Sealed, bound to its key
	PurposeApproval        = "approval arguments"    // ApprovalArguments.Sealed, bound to the text form of its binding
	PurposeTask            = "task"                  // Task.State, bound to the text form of its ID; TaskPage.Sealed, bound to TaskID.PageBinding
	PurposeHomeArchive     = "home archive"          // HomeArchive.Key, bound to Files.ArchiveBinding
)
