package rpc

import "sync/atomic"

// holder keeps the handler of one name, which changes with each run of its module.
//
// A call counts itself as running first and loads live afterwards; Unregister clears live first and reads the counts
// afterwards. So either the call finds no handler, or Unregister waits for it.
type holder[H any] struct {
	// live is set only while the module serves.
	live atomic.Pointer[H]
	// answering counts the running calls from other nodes. Those from this process are counted in their timing.
	answering atomic.Int64

	// registered is set between Register and Unregister; known stays set afterwards. The dispatcher's lock guards both.
	registered *H
	known      bool
}

func (h *holder[H]) register(handler H) { h.registered, h.known = &handler, true }

func (h *holder[H]) serve()    { h.live.Store(h.registered) }
func (h *holder[H]) withdraw() { h.live.Store(nil) }

func (h *holder[H]) forget() {
	h.withdraw()
	h.registered = nil
}

func (h *holder[H]) serves() bool { return h.live.Load() != nil }

// offered reports whether this node has a handler, or has had one.
func (h *holder[H]) offered() bool { return h.known }

func (h *holder[H]) fromPeers() *atomic.Int64 { return &h.answering }
