package catalog

// AppOnly reports whether a tool is for the user interface of an MCP App, and not for the model.
func (i *Item) AppOnly() bool { return i.app.hiddenFromModel }

// ForModel returns v without its app-only tools, or v itself if it has none.
func (v *View) ForModel() *View {
	if !v.appOnly {
		return v
	}
	return v.Only(modelVisibility{})
}

type modelVisibility struct{}

func (modelVisibility) Sees(i *Item) bool   { return !i.AppOnly() }
func (modelVisibility) Reaches(string) bool { return true }
