package cli

// CommandFileVariable passes the command file of the cluster that exec started to the commands that
// exec runs.
const CommandFileVariable = "MCPRAFT_COMMAND_FILE"

// CommandFile returns the selected cluster's command file, or "" if it is not a local dev cluster.
func (a *App) CommandFile() (string, error) {
	if file := a.Getenv(CommandFileVariable); file != "" && a.Flags.Addr == "" && a.Flags.Context == "" {
		return file, nil
	}
	t, err := a.Target()
	if err != nil || t.Context == "" {
		return "", err
	}
	saved, err := a.LoadContexts()
	return saved.Saved[t.Context].CommandFile, err
}
