package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"time"

	"holon/transport/formats"
	"holon/transport/trust"
)

const (
	homesFile = "homes.json"
	// writeEvery is how long changes gather until they are written.
	writeEvery = 2 * time.Second
)

const (
	peersFile = "peers.json"
	// maxPeers is how many addresses are kept: some of them will answer.
	maxPeers = 20
)

// diskFormat is the newest format of homes.json and peers.json that is read, and the one written.
const diskFormat = 1

// homesOnDisk is what homes.json has. Homes of another cluster are not this one's.
type homesOnDisk struct {
	formats.Mark
	Cluster string `json:"cluster"`
	Homes   []Home `json:"homes"`
}

type peersOnDisk struct {
	formats.Mark
	// Peers are gossip addresses.
	Peers []string `json:"peers"`
}

// stateFiles saves the cluster id, the peers and the homes in the node's folder, and loads them at the next start.
type stateFiles struct {
	*nodeEnv
	admission  *admission
	homeGossip *homeGossip
	homes      *homes
	lost       *lost
	feed       *feed

	// savedID and savedPeers are the values that were written last. Only the goroutine that saves them uses these fields.
	savedID    string
	savedPeers []string
	// mu guards savedHomes and is held while homes.json is written, because a claim writes that file too.
	mu         sync.Mutex
	savedHomes homesOnDisk
}

// recall reads what earlier runs wrote. Lost peers only make a join slower; damaged homes are an error, because without
// them an empty store could take the place of the real one.
func (c *stateFiles) recall() error {
	if err := c.admission.firstID(); err != nil {
		return err
	}
	c.lost.add(time.Now(), c.p.Nearby...)
	if c.p.Folder == "" {
		return nil
	}
	if err := c.recallHomes(c.p.Folder); err != nil {
		return err
	}
	c.recallPeers(c.p.Folder)
	for _, folder := range c.p.Others {
		if err := c.recallHomes(folder); err != nil {
			c.p.Log.Warn("cannot read the homes that another node of this data dir has saved, continuing without them", "err", err)
		}
		c.recallPeers(folder)
	}
	return nil
}

// recallHomes takes in what a folder remembers of this cluster.
func (c *stateFiles) recallHomes(folder string) error {
	var was homesOnDisk
	if err := readJSON(filepath.Join(folder, homesFile), &was); err != nil {
		return fmt.Errorf("remembered homes: %w", err)
	}
	if own := c.roster.own().cluster; own == "" && was.Cluster != "" || !trust.SameCluster(was.Cluster, own) {
		return nil
	}
	for _, h := range was.Homes {
		if err := h.check(); err != nil {
			return fmt.Errorf("remembered homes: %s: %w", filepath.Join(folder, homesFile), err)
		}
		c.homeGossip.learn(claimed{Home: h})
	}
	return nil
}

// recallPeers takes the peers of the last run as lost ones, to be joined again for an hour.
func (c *stateFiles) recallPeers(folder string) {
	peers, err := LastPeers(folder)
	if err != nil {
		c.p.Log.Warn("cannot read the last peers, continuing without them", "err", err)
		return
	}
	c.lost.add(time.Now(), peers...)
}

// LastPeers returns the gossip addresses of nodes that a node has seen before it stopped, from its folder.
func LastPeers(folder string) ([]string, error) {
	var was peersOnDisk
	if err := readJSON(filepath.Join(folder, peersFile), &was); err != nil {
		return nil, err
	}
	was.Peers = slices.DeleteFunc(was.Peers, func(addr string) bool {
		host, _, err := net.SplitHostPort(addr)
		return err != nil || net.ParseIP(host) == nil
	})
	return was.Peers[:min(maxPeers, len(was.Peers))], nil
}

// remember writes peers and homes when they change, and keeps the cluster id.
func (c *stateFiles) remember(ctx context.Context) {
	defer c.write()
	for {
		changed := c.changed.Next()
		c.write()
		if c.life.pause(ctx, changed, never) != nil || c.life.pause(ctx, nil, writeEvery) != nil {
			return
		}
	}
}

func (c *stateFiles) write() {
	id := c.roster.own().cluster
	if id != "" && id != c.savedID {
		switch got, err := c.p.ID.Adopt(id); {
		case err != nil:
			c.lines.Warn("keep id", "could not save the cluster id", "err", err.Error())
		case !trust.SameCluster(got, id):
			c.savedID = id
			c.life.fail(&ForeignError{Joined: id, Kept: got})
		default:
			c.savedID = id
		}
	}
	if c.p.Folder == "" {
		return
	}
	c.writePeers()
	if err := c.writeHomes(); err != nil {
		c.lines.Warn("write homes", "could not save the homes", "err", err.Error())
	}
}

// writePeers keeps the last peers there were: once all are gone it is they who may come back.
func (c *stateFiles) writePeers() {
	v := c.feed.view()
	var peers []string
	for _, n := range v.Nodes {
		if n.Name != v.Self.Name && len(peers) < maxPeers {
			peers = append(peers, n.Gossip)
		}
	}
	if len(peers) == 0 || slices.Equal(peers, c.savedPeers) {
		return
	}
	if err := writeJSON(filepath.Join(c.p.Folder, peersFile), peersOnDisk{Mark: c.mark(), Peers: peers}); err != nil {
		c.lines.Warn("write peers", "could not save the peers", "err", err.Error())
		return
	}
	c.savedPeers = peers
}

// writeHomes writes the homes unless they are on disk as they are.
func (c *stateFiles) writeHomes() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	homes := homesOnDisk{Mark: c.mark(), Cluster: c.roster.own().cluster, Homes: c.homes.list()}
	if c.p.Folder == "" || len(homes.Homes) == 0 || reflect.DeepEqual(homes, c.savedHomes) {
		return nil
	}
	err := writeJSON(filepath.Join(c.p.Folder, homesFile), homes)
	if err == nil {
		c.savedHomes = homes
	}
	return err
}

// mark is what this release's files begin with.
func (c *stateFiles) mark() formats.Mark {
	return formats.Mark{Format: diskFormat, Release: c.p.Version}
}

// readJSON leaves to as it is when there is no file.
func readJSON(path string, to any) error {
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = formats.Decode("it", b, diskFormat, to)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}

// writeJSON replaces a file.
func writeJSON(path string, v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	return formats.Replace(path, append(b, '\n'))
}
