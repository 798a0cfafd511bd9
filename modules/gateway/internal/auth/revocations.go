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
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

const (
	// pollInterval and pollTimeout are chosen so that a revocation arrives within five seconds, even if the first replica of the user
	// module hangs and a second one must be called.
	pollInterval = time.Second
	pollTimeout  = 2 * time.Second
	// maxInitialPolls is how many times a starting gateway tries to fetch the token revocations. If all tries fail, it checks tokens
	// against the list that it saved on disk.
	maxInitialPolls = 3
	// startGrace is how long a starting gateway waits for the user module. After that, it checks tokens against the list of
	// revocations that it saved on disk.
	startGrace = 2 * time.Second
	// minCompactionInterval is the least number of token revocations that are appended to the file before it is rewritten without its
	// expired entries. A longer list may double in size first. The file is rewritten earlier if the list is nearly full.
	minCompactionInterval = 1024
)

// RevocationsParams configures NewRevocations.
type RevocationsParams struct {
	// List fetches a page of token revocations from the user module. It is nil in a program without that module.
	List func(context.Context, user.ListRevocationsRequest) (user.RevocationPage, error)
	// Keys holds the user module's public keys. Polling for revocations starts once the keys have been fetched, which shows that the
	// module is reachable. A call to List cannot show that, because a fake need not implement List.
	Keys *Keyring
	// Path is the file that saves the list between starts.
	Path string
	// MaxEntries limits the number of stored revocations. Zero means maxRevocations.
	MaxEntries int
	Log        *slog.Logger
	Now        func() time.Time
}

// Revocations holds the user module's list of revoked tokens. Between Start and Stop, one goroutine polls the module, so a request
// needs no call. While the module is unreachable, the last list stays in effect.
type Revocations struct {
	params RevocationsParams
	file   revocationFile

	// mu guards set. Only the polling goroutine writes set, so it reads it without the lock.
	mu  sync.RWMutex
	set *revocationSet

	// addsUntilCompaction is how many more revocations may be added before the file is rewritten. saved is true if the file has every
	// entry of set. saveFailing is true if the last rewrite failed. Only the polling goroutine uses these fields.
	addsUntilCompaction int
	saved, saveFailing  bool

	// Requests wait on these channels at startup. firstPollDone is closed, and ready is set, after the first poll for revocations.
	// graceOver is closed if the user module has not replied within startGrace.
	firstPollDone, graceOver chan struct{}
	ready                    atomic.Bool

	cancel context.CancelFunc
	done   chan struct{}
}

// NewRevocations returns a list that is empty until Start is called.
func NewRevocations(p RevocationsParams) *Revocations {
	p.MaxEntries = cmp.Or(p.MaxEntries, maxRevocations)
	return &Revocations{
		params: p, file: revocationFile(p.Path), set: newRevocationSet(nil),
		firstPollDone: make(chan struct{}), graceOver: make(chan struct{}), done: make(chan struct{}),
	}
}

// Start loads the saved list and begins to poll in the background.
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

// Stop ends the polling and cancels a running call.
func (r *Revocations) Stop() {
	r.cancel()
	<-r.done
}

// checkToken rejects a revoked token, and removes revoked roles from the principal of a valid one. issueInfo is nil for tokens of
// external issuers, which pass unchanged.
func (r *Revocations) checkToken(ctx context.Context, p contract.Principal, issueInfo *tokenIssueInfo) (contract.Principal, error) {
	if r == nil || issueInfo == nil {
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
	return r.set.checkToken(p, issueInfo)
}

// isAPIKeyRevoked reports whether the principal's API key is on the gateway's list of revocations. The check is needed because the
// user module may accept a revoked key again after a restore from a backup.
func (r *Revocations) isAPIKeyRevoked(p contract.Principal) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.set.byTarget[revocationTarget{user: p.Subject, session: user.APIKeyPrefix + p.Key}].Seq != 0
}

// awaitFirstPoll waits until the gateway has fetched the token revocations once, because tokens may have been revoked while it was
// down. If the user module is unreachable, it waits only until startGrace has passed.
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
			if !isClosed(r.params.Keys.fetchedOnce) {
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

// run waits until the user module has sent its keys, and then polls for revocations until ctx ends.
func (r *Revocations) run(ctx context.Context) {
	defer close(r.done)
	for grace := time.After(startGrace); !isClosed(r.params.Keys.fetchedOnce); {
		select {
		case <-ctx.Done():
			return
		case <-grace:
			close(r.graceOver)
		case <-r.params.Keys.fetchedOnce:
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

// poll fetches new revocations from the user module. If the module starts its list again from the beginning, the old list stays in
// effect until the new list is complete. The gateway keeps revocations that the module no longer has because it was restored from a
// backup.
func (r *Revocations) poll(ctx context.Context) error {
	var reloaded *revocationSet
	for more := r.params.List != nil; more; {
		page, err := callWithTimeoutAndRecover(ctx, pollTimeout, func(ctx context.Context) (user.RevocationPage, error) {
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
		reloaded.keepEntriesLostInRestore(r.set, r.params.Now())
		r.compact(reloaded)
	}
	return nil
}

// add puts revocations into effect, and then appends them to the file.
func (r *Revocations) add(list []revocation) {
	r.mu.Lock()
	r.set.add(list)
	r.mu.Unlock()
	if r.addsUntilCompaction -= len(list); r.addsUntilCompaction < 0 || !r.saved || r.file.append(list) != nil {
		r.compact(r.set)
	}
}

// compact removes the expired revocations from source, puts the rest into effect, and rewrites the file with them.
func (r *Revocations) compact(source *revocationSet) {
	list := r.prune(source)
	set := newRevocationSet(list)
	set.lastSeq = source.lastSeq // the last entry may have been merged into a lost one
	r.replace(set)
	r.addsUntilCompaction = min(max(minCompactionInterval, len(list)), r.params.MaxEntries-len(list))
	err := r.file.replace(list)
	if err != nil && !r.saveFailing {
		r.params.Log.Warn("could not save the revocations", "err", err)
	}
	r.saved, r.saveFailing = err == nil, err != nil
}

// prune returns the revocations that are still needed. It leaves a tenth of MaxEntries free, so that a full list is not compacted at
// every poll.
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
