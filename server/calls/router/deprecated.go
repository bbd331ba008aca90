package router

import "time"

// DefaultApprovalHold is a hold for clients that wait for a minute.
//
// Deprecated: The default of Config.ApprovalHold is [ApprovalHoldDefault].
const DefaultApprovalHold = 45 * time.Second

// NothingHere is the prefix that earlier releases use instead of NoAccess.
//
// Deprecated: Use [NoAccess].
const NothingHere = "There is nothing here that "
