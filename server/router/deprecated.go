package router

import "time"

// DefaultApprovalHold is a hold for clients that wait for a minute.
//
// Deprecated: The default of Config.ApprovalHold is [ApprovalHoldDefault].
const DefaultApprovalHold = 45 * time.Second
