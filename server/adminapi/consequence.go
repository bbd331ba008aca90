package adminapi

// A Consequence is something that a change would destroy or weaken.
type Consequence struct {
	Message string `json:"message"`
}
