package moves

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holon/cmd/internal/datadir"
	"holon/modules/storage"
)

// StartParams are what Start needs.
type StartParams struct {
	// Known are the modules of the program.
	Known []string
	// NewStores are the modules of --new-store, which overrules what was given away.
	NewStores []string
	// First says that no node of this name has started in the data dir before.
	First bool
	Log   *slog.Logger
}

// Start finishes the steps that a crash has interrupted, and returns the modules that this node runs. It writes nothing in a data dir that
// has never seen a move.
func (b *Journal) Start(ctx context.Context, p StartParams) (Placement, error) {
	d := b.dir
	if !exists(filepath.Join(d.path, File)) && !exists(filepath.Join(d.path, IncomingDir)) {
		return Records(nil).Place(b.self, p.Known), nil
	}
	var placement Placement
	err := b.update(func(all Records) (_ Records, err error) {
		if all, err = b.finish(ctx, all, p.Log); err != nil {
			return nil, err
		}
		if former := d.formerName(all, b.self); p.First && former != "" {
			p.Log.Info("this node continues the moves of a node that had another host name", "former", former)
			all = all.rename(former, b.self.Name)
		}
		all = all.without(func(r Record) bool {
			return slices.Contains(p.NewStores, r.Module) && r.State == Given && (r.Kind == Copy || r.Node.Name == b.self.Name)
		})
		for i := range all {
			if all[i].Node.Name == b.self.Name {
				all[i].Node = b.self
				all[i].Refused = all[i].Refused && !slices.Contains(p.NewStores, all[i].Module)
			}
		}
		placement = all.Place(b.self, p.Known)
		placement.Stranded = placement.Stranded.without(func(r Record) bool { return b.SharesDir(r.Node.Name) })
		return all, nil
	})
	if err != nil {
		return Placement{}, err
	}
	return placement, b.removePartials()
}

// Preview returns the modules that this node would run if it started now. It changes nothing.
func (b *Journal) Preview(known []string) (Placement, error) {
	all, err := Read(b.dir.path)
	if former := b.dir.formerName(all, b.self); former != "" && !exists(b.dir.folderOf(b.self.Name)) {
		all = all.rename(former, b.self.Name)
	}
	return all.Place(b.self, known), err
}

// Refuse records that the cluster uses other data of modules that had moved to this node. Its next start leaves them out, unless its
// flags or --new-store name them. Their files stay.
func (b *Journal) Refuse(modules []string) error {
	return b.update(func(all Records) (Records, error) {
		for i, r := range all {
			if r.State == Taken && r.Node.Name == b.self.Name && slices.Contains(modules, r.Module) {
				all[i].Refused = true
			}
		}
		return all, nil
	})
}

// finish does the file operations that are left of each record.
func (b *Journal) finish(ctx context.Context, all Records, log *slog.Logger) (_ Records, err error) {
	d := b.dir
	for _, r := range all.where(func(r Record) bool { return r.State == forcing }) {
		// A signal must not make the copy look unfit.
		if all, err = b.finishForce(context.WithoutCancel(ctx), all, r); errors.Is(err, errUnfit) {
			log.Warn("an interrupted holon move --force was given up", "module", r.Module, "err", err)
		} else if err != nil {
			return nil, err
		}
	}
	for _, r := range all.where(func(r Record) bool { return r.Kind == Copy }) {
		switch here := b.HasFile(r.Module); {
		case r.State == Given && !here && exists(d.moved(r.Module)):
			err = d.moveStore(d.live(r.Module), d.moved(r.Module)) // its journals
		case r.State == Taken:
			err = d.tidy(all, r.Module)
		case r.State == Whole && here: // by a restore, or with --new-store
			var aside string
			if aside, err = storage.MakeReplacedDir(d.path); err == nil {
				to := filepath.Join(d.path, aside, storage.FileOf(r.Module))
				err = d.rename(d.incoming(r.Module), to)
				log.Warn("the data dir has other data of a module that was moving here, so its copy was set aside", "module", r.Module, "copy", to)
			}
			all = all.drop(r)
		}
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// removePartials removes the copies that were arriving when their node ended.
func (b *Journal) removePartials() error {
	entries, _ := os.ReadDir(filepath.Join(b.dir.path, IncomingDir)) // without the folder there are none
	for _, e := range entries {
		module, ok := strings.CutSuffix(e.Name(), storage.FileOf(""))
		if !ok || !storage.IsModule(module) {
			continue
		}
		lock, err := b.lockIncoming(module)
		if _, arriving := errors.AsType[*storage.LockedError](err); arriving {
			continue // on another node of the data dir
		}
		if err == nil {
			err = errors.Join(b.removePartial(module), lock.Release())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// formerName returns the name under which a node has made its records before its host name changed, as that of a container does when it is
// made anew on its volume. That is a node with the same flags on another host, which is not running. It returns "" for none.
func (d dataDir) formerName(all Records, self Node) string {
	if len(all.Of(self.Name)) > 0 {
		return ""
	}
	r, _ := all.last(func(r Record) bool {
		return r.Node.Host != "" && r.Node.Host != self.Host && slices.Equal(r.Node.Flags, self.Flags) && !datadir.InUse(d.folderOf(r.Node.Name))
	})
	return r.Node.Name
}

// rename gives a node another name in all records.
func (rs Records) rename(from, to string) Records {
	rs = slices.Clone(rs)
	for i := range rs {
		for _, name := range []*string{&rs[i].Node.Name, &rs[i].From, &rs[i].To} {
			if *name == from {
				*name = to
			}
		}
	}
	return rs
}
