package adminapi

// An AuditSink is a destination outside the cluster that receives audit events.
type AuditSink struct {
	Name     string           `json:"name"`
	Type     string           `json:"type,omitempty" enum:"file,stdout,syslog,otlp,local,s3"` // file, stdout, syslog, otlp, local or s3; empty if the responding node has no such sink
	Required bool             `json:"required,omitempty"`                                     // whether nodes retain events until the sink has received them
	Chains   []AuditSinkChain `json:"chains"`
}

// An AuditSinkChain is a sink's delivery progress for one chain, as reported by the sending node
// within the last few seconds.
type AuditSinkChain struct {
	// The node that wrote the events. If the node started a new chain, a number is appended.
	Chain string `json:"chain"`

	Node   string `json:"node,omitempty"` // The node that sends the events. Absent if no node has sent any.
	Row    uint64 `json:"row"`            // number of the last event that the sink received
	Until  Time   `json:"until,omitzero"` // time of that event
	Behind uint64 `json:"behind"`         // number of events after Row

	// Why delivery has stopped. Absent if the sink is accepting events.
	Error string `json:"error,omitempty"`

	Since Time `json:"since,omitzero"` // when the error began

	Rejected  uint64 `json:"rejected,omitempty"`  // events up to Row that the sink rejected and does not have
	Rejection string `json:"rejection,omitempty"` // the sink's reason for the latest rejection
}
