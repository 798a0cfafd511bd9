package core

import (
	"context"
	"slices"
	"time"

	"holon/modules/registry/internal/lease"
	"holon/modules/user"
	"holon/transport/contract"
)

const (
	// askEvery is the time between two questions whether those who have leases may still have them.
	askEvery = 2 * time.Second
	// askPatience bounds such a question.
	askPatience = 3 * time.Second
)

// dismissGone ends the leases of API keys and accounts that are there no more. Each registry node asks for itself, so none depends
// on being told by another.
func (c *Core) dismissGone(ctx context.Context) {
	for some := range slices.Chunk(c.table.Lessees(), user.MaxGone) {
		var ask user.GoneRequest
		for _, l := range some {
			switch {
			case l.Key != "":
				ask.APIKeys = append(ask.APIKeys, l.Key)
			case l.Owner != "" && !(contract.Principal{Subject: l.Owner}).External():
				ask.Users = append(ask.Users, l.Owner)
			}
		}
		if len(ask.APIKeys)+len(ask.Users) == 0 {
			continue
		}
		call, cancel := context.WithTimeout(ctx, askPatience)
		reply, err := c.params.Gone(call, ask)
		cancel()
		if err != nil { // while nobody can tell, what was so is so
			c.params.Log.Debug("API keys of leases not checked", "err", err)
			return
		}
		gone := make(map[lease.Lessee]bool)
		for _, l := range some {
			if l.Key != "" && slices.Contains(reply.APIKeys, l.Key) || l.Key == "" && slices.Contains(reply.Users, l.Owner) {
				gone[l] = true
			}
		}
		if ended := c.table.Dismiss(gone); len(ended) > 0 {
			c.params.Log.Warn("removed instances, because their API key or its owner no longer exists", "instances", named(ended), "all", len(ended))
		}
	}
}
