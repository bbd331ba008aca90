package fault

import (
	"errors"
	"maps"
)

// Keys of Error.Details. The details cross every wire format, so they carry the data that code may
// act on. Errors from older nodes and stored errors can lack them.
const (
	DetailReason = "reason"
	DetailStep   = "step"
)

// A Reason distinguishes errors of one Kind. The values are part of the admin API.
type Reason string

// The reasons that callers act on. docs/reference/errors.md lists them.
const (
	ReasonMissing       Reason = "missing"        // a required field has no value
	ReasonTooLong       Reason = "too_long"       // a value has more bytes than its limit
	ReasonTooSmall      Reason = "too_small"      // a size is below its limit
	ReasonNoSubject     Reason = "no_subject"     // the text does not identify a person or a group
	ReasonOutOfRange    Reason = "out_of_range"   // a number does not fit its type
	ReasonExists        Reason = "exists"         // the name is in use
	ReasonInUse         Reason = "in_use"         // other objects refer to the object
	ReasonNoRunner      Reason = "no_runner"      // no runner allows the package
	ReasonNoCommand     Reason = "no_command"     // no node has the command
	ReasonNoCredentials Reason = "no_credentials" // the request has no usable bearer token
	ReasonUnknownToken  Reason = "unknown_token"  // the token does not belong to this cluster
	ReasonLocked        Reason = "locked"         // no root key opens the data directory
	ReasonMayHaveRun    Reason = "may_have_run"   // the hint warns that the call may have run
)

// A Step names the action that a hint describes, so that a client can describe that action in its
// own terms. The values are part of the admin API.
type Step string

// The steps that clients act on. docs/reference/errors.md lists them.
const (
	StepConfigure        Step = "configure"         // change the configuration of the nodes
	StepConfigureIssuer  Step = "configure_issuer"  // change the configuration of an identity provider
	StepAddCommand       Step = "add_command"       // add a command to the configuration of the nodes
	StepAddRootKey       Step = "add_root_key"      // add a root key to each node
	StepReplaceCA        Step = "replace_ca"        // replace the cluster's certificate authority
	StepRenewCertificate Step = "renew_certificate" // issue a node's certificate again
	StepReplaceToken     Step = "replace_token"     // replace the bootstrap token
	StepRepeatRequest    Step = "repeat_request"    // send the request again with its Idempotency-Key
)

// WithReason sets the reason and returns e.
func (e *Error) WithReason(reason Reason) *Error {
	return e.WithDetail(DetailReason, string(reason))
}

// WithStep names the action that the hint describes and returns e.
func (e *Error) WithStep(step Step) *Error {
	return e.WithDetail(DetailStep, string(step))
}

// ReasonOf returns the reason of the first *Error in err's chain, or "".
func ReasonOf(err error) Reason { return Reason(detailOf(err, DetailReason)) }

// StepOf returns the step of the first *Error in err's chain, or "".
func StepOf(err error) Step { return Step(detailOf(err, DetailStep)) }

func detailOf(err error, key string) string {
	e, ok := errors.AsType[*Error](err)
	if !ok || e == nil {
		return ""
	}
	return e.Details[key]
}

// Clone returns a copy of e that can be changed without affecting e.
func (e *Error) Clone() *Error {
	clone := *e
	clone.Details = maps.Clone(e.Details)
	return &clone
}
