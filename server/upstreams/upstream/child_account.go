package upstream

import (
	"context"
	"fmt"
	"slices"

	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

// addPersonalKey passes the API key of c to command. Except for a package, only the node's configuration
// can name the variable, because variables such as LD_PRELOAD would let the API run code.
func (up *upstream) addPersonalKey(ctx context.Context, command *process.Command, c *Caller) error {
	if c.account == nil {
		return nil
	}
	if command.PersonalEnv == "" {
		return fmt.Errorf("command %q has no personal_env in the node's configuration, so it cannot receive a personal API key", up.rec.Command)
	}
	_, key, err := c.account.Header(ctx, up.rec.Alias)
	command.Env = append(slices.Clone(command.Env), command.PersonalEnv+"="+key)
	return err
}

// stopWithAccount stops the process of ch when the account whose key it holds ends.
func (up *upstream) stopWithAccount(ch *channel, k sessionKey, c *Caller, exited <-chan struct{}) {
	if c.account == nil {
		return
	}
	ended, owner := c.account.Context().Done(), *c
	up.ups.spawn(func() {
		select {
		case <-ended:
			ch.close()
			up.endHeld(up.ctx, k, &owner)
		case <-exited:
		}
	})
}
