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

	"holon/transport/runtime/formats"
	"holon/transport/runtime/peers/trust"
)

const (
	homesFile = "homes.json"
	peersFile = "peers.json"
	// saveInterval is how long changes are collected before they are saved. Until the first peer is saved, changes are saved at once,
	// because a node without seeds needs that peer to find its cluster after a crash.
	saveInterval = 2 * time.Second
	// maxSavedPeers limits the addresses in peers.json. A few suffice, because one responding peer is enough to join.
	maxSavedPeers = 20
)

// diskFormat is the format number written to homes.json and peers.json. Files with a higher number are rejected.
const diskFormat = 1

// moduleLocationsFile is the content of homes.json, which records which node has each module's data. The file is ignored if Cluster is the id
// of another cluster.
type moduleLocationsFile struct {
	formats.Mark
	Cluster string `json:"cluster"`
	Homes   []Home `json:"homes"`
}

// peerAddrsFile is the content of peers.json.
type peerAddrsFile struct {
	formats.Mark
	// Peers are gossip addresses.
	Peers []string `json:"peers"`
}

// stateFiles keeps the cluster's state across restarts: the cluster id, the peers' addresses, and which node has each module's data.
type stateFiles struct {
	*nodeEnv
	admission      *clusterAdmission
	locationGossip *moduleLocationGossip
	homes          *moduleLocationTable
	lost           *lostPeers
	feed           *viewFeed

	// savedID and savedPeers are the cluster id and the peer addresses that were last written to disk. Only the goroutine that writes
	// them uses these fields.
	savedID    string
	savedPeers []string
	// mu guards savedHomes and is held while homes.json is written, because Cluster.ClaimHome writes that file too.
	mu         sync.Mutex
	savedHomes moduleLocationsFile
}

// load reads the state that this node saved before its restart. An unreadable peers.json causes only a warning, because it merely
// slows down the join. This node's homes.json must be readable: without it, an empty database could replace a module's real data.
func (f *stateFiles) load() error {
	if err := f.admission.loadID(); err != nil {
		return err
	}
	f.lost.add(time.Now(), f.params.Nearby...)
	if f.params.Folder == "" {
		return nil
	}
	if err := f.loadModuleLocations(f.params.Folder); err != nil {
		return err
	}
	f.loadPeers(f.params.Folder)
	for _, folder := range f.params.Others {
		if err := f.loadModuleLocations(folder); err != nil {
			f.params.Log.Warn("cannot read the homes that another node of this data dir has saved, continuing without them", "err", err)
		}
		f.loadPeers(folder)
	}
	return nil
}

// loadModuleLocations reads from a folder's homes.json which node has each module's data. It ignores the file of another cluster.
func (f *stateFiles) loadModuleLocations(folder string) error {
	var saved moduleLocationsFile
	if err := readJSON(filepath.Join(folder, homesFile), &saved); err != nil {
		return fmt.Errorf("remembered homes: %w", err)
	}
	if own := f.roster.ownMember().clusterID; own == "" && saved.Cluster != "" || !trust.SameCluster(saved.Cluster, own) {
		return nil
	}
	for _, h := range saved.Homes {
		if err := h.validate(); err != nil {
			return fmt.Errorf("remembered homes: %s: %w", filepath.Join(folder, homesFile), err)
		}
		f.locationGossip.merge(moduleLocationUpdate{Home: h})
	}
	return nil
}

// loadPeers reads the peer addresses in a folder's peers.json. This node then tries to join them for an hour.
func (f *stateFiles) loadPeers(folder string) {
	peers, err := LastPeers(folder)
	if err != nil {
		f.params.Log.Warn("cannot read the last peers, continuing without them", "err", err)
		return
	}
	f.lost.add(time.Now(), peers...)
}

// LastPeers reads from a node's folder the gossip addresses of the last peers that the node has seen.
func LastPeers(folder string) ([]string, error) {
	var saved peerAddrsFile
	if err := readJSON(filepath.Join(folder, peersFile), &saved); err != nil {
		return nil, err
	}
	saved.Peers = slices.DeleteFunc(saved.Peers, func(addr string) bool {
		host, _, err := net.SplitHostPort(addr)
		return err != nil || net.ParseIP(host) == nil
	})
	return saved.Peers[:min(maxSavedPeers, len(saved.Peers))], nil
}

// run writes the cluster id, peers.json and homes.json after their content changes, and once more when the cluster stops.
func (f *stateFiles) run(ctx context.Context) {
	defer f.save()
	for {
		changed := f.stateChanged.Next()
		f.save()
		if err := f.life.wait(ctx, changed, noTimeout); err != nil {
			return
		}
		if len(f.savedPeers) == 0 {
			continue // the first peers are saved at once
		}
		if err := f.life.wait(ctx, nil, saveInterval); err != nil {
			return
		}
	}
}

func (f *stateFiles) save() {
	id := f.roster.ownMember().clusterID
	if id != "" && id != f.savedID {
		switch got, err := f.params.ID.Adopt(id); {
		case err != nil:
			f.log.Warn("keep id", "could not save the cluster id", "err", err.Error())
		case !trust.SameCluster(got, id):
			f.savedID = id
			f.life.reportFault(&ClusterIDConflictError{Joined: id, Kept: got})
		default:
			f.savedID = id
		}
	}
	if f.params.Folder == "" {
		return
	}
	f.savePeers()
	if err := f.saveModuleLocations(); err != nil {
		f.log.Warn("write homes", "could not save the homes", "err", err.Error())
	}
}

// savePeers writes the addresses of the current peers to peers.json. If there are no peers, it keeps the old file, because the peers
// listed there are the most likely to return.
func (f *stateFiles) savePeers() {
	v := f.feed.view()
	var peers []string
	for _, n := range v.Nodes {
		if n.Name != v.Self.Name && len(peers) < maxSavedPeers {
			peers = append(peers, n.Gossip)
		}
	}
	if len(peers) == 0 || slices.Equal(peers, f.savedPeers) {
		return
	}
	if err := writeJSON(filepath.Join(f.params.Folder, peersFile), peerAddrsFile{Mark: f.fileHeader(), Peers: peers}); err != nil {
		f.log.Warn("write peers", "could not save the peers", "err", err.Error())
		return
	}
	f.savedPeers = peers
}

// saveModuleLocations writes to homes.json which node has each module's data, if that has changed.
func (f *stateFiles) saveModuleLocations() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	homes := moduleLocationsFile{Mark: f.fileHeader(), Cluster: f.roster.ownMember().clusterID, Homes: f.homes.list()}
	if f.params.Folder == "" || len(homes.Homes) == 0 || reflect.DeepEqual(homes, f.savedHomes) {
		return nil
	}
	err := writeJSON(filepath.Join(f.params.Folder, homesFile), homes)
	if err == nil {
		f.savedHomes = homes
	}
	return err
}

// fileHeader returns the format number and the holon release that are written at the top of homes.json and peers.json.
func (f *stateFiles) fileHeader() formats.Mark {
	return formats.Mark{Format: diskFormat, Release: f.params.Version}
}

// readJSON decodes a file into to. If the file does not exist, it leaves to unchanged and returns nil.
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

// writeJSON replaces a file with the JSON encoding of v.
func writeJSON(path string, v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	return formats.Replace(path, append(b, '\n'))
}
