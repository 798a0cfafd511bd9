package credentials

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"holon/cluster"
	"holon/transport/trust"
	"holon/transport/wake"
)

const (
	// askNext is how long one address has before the next is asked too.
	askNext = 100 * time.Millisecond
	// askAgain is the pause between two rounds, and askLookup how long a name may take to resolve.
	askAgain  = time.Second
	askLookup = 2 * time.Second
)

// askFunc asks the node at an ip:port for a certificate.
type askFunc func(ctx context.Context, addr string) (*trust.Bundle, error)

// askAll asks every address of the seeds until one gives a certificate. It asks again while one was not reached, or a name may get more
// addresses, unless a node has said what is wrong with the token.
func askAll(ctx context.Context, log *slog.Logger, seeds []string, ask askFunc) (*trust.Bundle, error) {
	if len(seeds) == 0 {
		return nil, errors.New("no known node can issue one")
	}
	var last error
	for {
		addrs, errs, mayGrow := resolveAll(ctx, seeds)
		b, failures := askEach(ctx, addrs, ask)
		if b != nil {
			return b, nil
		}
		if ctx.Err() != nil && last != nil { // this round was cut short, and says only that
			return nil, last
		}
		again := mayGrow || len(errs) > 0
		var reasons []string
		for i, err := range failures {
			refused, is := errors.AsType[*trust.RefusedError](err)
			switch {
			case !is:
				again = true
			case refused.Final():
				return nil, fmt.Errorf("%s: %w", addrs[i], refused)
			case slices.Contains(reasons, refused.Why): // replicas all say the same
				continue
			default:
				reasons, err = append(reasons, refused.Why), refused
			}
			errs = append(errs, fmt.Errorf("%s: %w", addrs[i], err))
		}
		if last = errors.Join(errs...); !again {
			return nil, last
		}
		log.Info("no certificate yet, trying again", "err", last)
		if wake.Sleep(ctx, askAgain) != nil {
			return nil, last
		}
	}
}

// resolveAll returns the addresses of seeds, each once, and whether a name is among them that may have others later.
func resolveAll(ctx context.Context, seeds []string) (addrs []string, errs []error, mayGrow bool) {
	ctx, cancel := context.WithTimeout(ctx, askLookup)
	defer cancel()
	found, failed := make([][]string, len(seeds)), make([]error, len(seeds))
	var lookups sync.WaitGroup
	for i, seed := range seeds {
		host, port, _ := net.SplitHostPort(cluster.SeedAddr(seed)) // the lookup of no host fails
		mayGrow = mayGrow || net.ParseIP(host) == nil && !strings.EqualFold(host, "localhost")
		lookups.Go(func() {
			ips, err := net.DefaultResolver.LookupHost(ctx, host)
			if err != nil {
				failed[i] = fmt.Errorf("%s: %w", seed, err)
			}
			for _, ip := range ips {
				found[i] = append(found[i], net.JoinHostPort(ip, port))
			}
		})
	}
	lookups.Wait()
	for _, addr := range slices.Concat(found...) {
		if !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	return addrs, slices.DeleteFunc(failed, func(err error) bool { return err == nil }), mayGrow
}

// askEach returns the first certificate that it gets, or the error of each address. It goes on to the next address when one fails or is
// slow, so that a frozen node holds nobody up, and usually only one node signs.
func askEach(ctx context.Context, addrs []string, ask askFunc) (*trust.Bundle, []error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	bundles, errs := make([]*trust.Bundle, len(addrs)), make([]error, len(addrs))
	var asking sync.WaitGroup
	for i, addr := range addrs {
		if errs[i] = ctx.Err(); errs[i] != nil {
			continue
		}
		answered := make(chan struct{})
		asking.Go(func() {
			defer close(answered)
			if bundles[i], errs[i] = ask(ctx, addr); errs[i] == nil {
				stop()
			}
		})
		select {
		case <-answered:
		case <-ctx.Done():
		case <-time.After(askNext):
		}
	}
	asking.Wait()
	if i := slices.Index(errs, nil); i >= 0 {
		return bundles[i], nil
	}
	return nil, errs
}
