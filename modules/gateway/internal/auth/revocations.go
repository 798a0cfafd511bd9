package auth

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/wake"
)

const (
	// pollInterval and pollTimeout leave time for a second replica within five seconds, if the first one hangs.
	pollInterval = time.Second
	pollTimeout  = 2 * time.Second
	// maxInitialPolls is how often a gateway tries for the list before it checks tokens without it.
	maxInitialPolls = 3
	// startGrace is how long a gateway that starts waits for the user module, before it relies on the saved list.
	startGrace = 2 * time.Second
	// minCompactionInterval is how many revocations may come before any are dropped.
	minCompactionInterval = 1024
)

// RevocationsParams are what NewRevocations needs.
type RevocationsParams struct {
	// List calls the user module. It is nil in a program without one.
	List func(context.Context, user.ListRevocationsRequest) (user.RevocationPage, error)
	// Keys tell whether the user module answers at all: an earlier release or a fake has keys, but no list.
	Keys *Keyring
	// Path is where the list is kept between starts.
	Path string
	// MaxEntries is how many revocations are kept; 0 means maxRevocations.
	MaxEntries int
	Log        *slog.Logger
	Now        func() time.Time
}

// Revocations knows which of holon's own tokens have ended early. One goroutine polls the user module, between Start and Stop, so
// a request costs no call. While the module does not answer, the last list holds.
type Revocations struct {
	params RevocationsParams
	file   revocationFile

	// mu guards known. Only the goroutine writes it.
	mu  sync.RWMutex
	set *revocationSet

	// addsUntilCompaction is how many revocations may come until the next compaction. saved says that the file has all of known, and failing that
	// the last write of it failed. They belong to the goroutine.
	addsUntilCompaction int
	saved, saveFailing  bool

	// firstPollDone is closed, and ready set, when the first poll is over. late is closed when startGrace is.
	firstPollDone, graceOver chan struct{}
	ready                    atomic.Bool

	cancel context.CancelFunc
	done   chan struct{}
}

// NewRevocations returns revocations that are empty until Start.
func NewRevocations(p RevocationsParams) *Revocations {
	p.MaxEntries = cmp.Or(p.MaxEntries, maxRevocations)
	return &Revocations{
		params: p, file: revocationFile(p.Path), set: newRevocationSet(nil),
		firstPollDone: make(chan struct{}), graceOver: make(chan struct{}), done: make(chan struct{}),
	}
}

// Start reads the list of the last run, and begins to poll in the background.
func (r *Revocations) Start(ctx context.Context) error {
	list, err := r.file.read()
	if err != nil {
		r.params.Log.Warn("could not read all saved revocations, fetching the rest from the user module", "err", err)
	}
	r.replace(newRevocationSet(list))
	ctx, r.cancel = context.WithCancel(context.WithoutCancel(ctx))
	go r.run(ctx)
	return nil
}

// Stop ends the polling, in the middle of a call too.
func (r *Revocations) Stop() {
	r.cancel()
	<-r.done
}

// apply returns the principal of a verified token as it is now. o is nil for the tokens of other issuers.
func (r *Revocations) apply(ctx context.Context, p contract.Principal, o *tokenOrigin) (contract.Principal, error) {
	if r == nil || o == nil {
		return p, nil
	}
	if !r.ready.Load() {
		if err := r.awaitFirstPoll(ctx); err != nil {
			return contract.Principal{}, status.New(status.Unavailable, "tokens_unchecked",
				"tokens cannot be checked yet: this gateway is loading the list of revoked ones").With(status.DetailRetryAfter, "1").WithCause(err)
		}
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.set.apply(p, o)
}

// keyRevoked reports whether the list has the API key of a principal. After a restore, the user module may accept such a key.
func (r *Revocations) keyRevoked(p contract.Principal) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.set.byTarget[revocationTarget{user: p.Subject, session: user.APIKeyPrefix + p.Key}].Seq != 0
}

// awaitFirstPoll waits for the first poll, because tokens may have ended while this gateway was down. It does not wait beyond startGrace for
// a user module that is away.
func (r *Revocations) awaitFirstPoll(ctx context.Context) error {
	for late := r.graceOver; ; late = nil {
		select {
		case <-r.firstPollDone:
			return nil
		case <-r.done:
			return errStopped
		case <-ctx.Done():
			return ctx.Err()
		case <-late:
			if !isClosed(r.params.Keys.keys.fetchedOnce) {
				return nil
			}
		}
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (r *Revocations) run(ctx context.Context) {
	defer close(r.done)
	for grace := time.After(startGrace); !isClosed(r.params.Keys.keys.fetchedOnce); {
		select {
		case <-ctx.Done():
			return
		case <-grace:
			close(r.graceOver)
		case <-r.params.Keys.keys.fetchedOnce:
		}
	}
	err := r.poll(ctx)
	for tries := 1; err != nil && tries < maxInitialPolls; tries++ {
		err = r.poll(ctx)
	}
	if ctx.Err() != nil {
		return
	}
	r.ready.Store(true)
	close(r.firstPollDone)
	for failed := false; r.params.List != nil; err = r.poll(ctx) {
		if err != nil && !failed {
			r.params.Log.Debug("revocations not refreshed", "err", err)
		}
		failed = err != nil
		if wake.Sleep(ctx, pollInterval) != nil {
			return
		}
	}
}

// poll fetches what is new. After a reset the old list holds until the new one is complete, and what a restore has lost holds on.
func (r *Revocations) poll(ctx context.Context) error {
	var reloaded *revocationSet
	for more := r.params.List != nil; more; {
		page, err := callSafely(ctx, pollTimeout, func(ctx context.Context) (user.RevocationPage, error) {
			return r.params.List(ctx, user.ListRevocationsRequest{After: cmp.Or(reloaded, r.set).lastSeq})
		})
		if err != nil {
			return err
		}
		more = page.More && len(page.Items) > 0
		items := make([]revocation, len(page.Items))
		for i, v := range page.Items {
			items[i].Revocation = v
		}
		switch {
		case page.Reset:
			reloaded = newRevocationSet(items)
		case reloaded != nil:
			if reloaded.add(items); len(reloaded.byTarget) > r.params.MaxEntries {
				reloaded = newRevocationSet(r.prune(reloaded))
			}
		case len(items) > 0:
			r.add(items)
		}
	}
	if reloaded != nil {
		reloaded.keepLost(r.set, r.params.Now())
		r.compact(reloaded)
	}
	return nil
}

// add puts revocations into effect, and then into the file.
func (r *Revocations) add(list []revocation) {
	r.mu.Lock()
	r.set.add(list)
	r.mu.Unlock()
	if r.addsUntilCompaction -= len(list); r.addsUntilCompaction < 0 || !r.saved || r.file.append(list) != nil {
		r.compact(r.set)
	}
}

// compact puts what is still needed of a list into effect, and rewrites the file.
func (r *Revocations) compact(source *revocationSet) {
	list := r.prune(source)
	set := newRevocationSet(list)
	set.lastSeq = source.lastSeq // its entry may have been merged into a lost one
	r.replace(set)
	r.addsUntilCompaction = min(max(minCompactionInterval, len(list)), r.params.MaxEntries-len(list))
	err := r.file.replace(list)
	if err != nil && !r.saveFailing {
		r.params.Log.Warn("could not save the revocations", "err", err)
	}
	r.saved, r.saveFailing = err == nil, err != nil
}

// prune leaves a tenth of the room free, so that a full list is not compacted at every poll.
func (r *Revocations) prune(source *revocationSet) []revocation {
	list, merged := source.prune(r.params.Now(), r.params.MaxEntries*9/10)
	if merged > 0 {
		r.params.Log.Warn("too many revocations: the oldest access tokens must be refreshed early", "limit", r.params.MaxEntries, "merged", merged)
	}
	return list
}

func (r *Revocations) replace(set *revocationSet) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.set = set
}
