package systemtest

import (
	"crypto/ed25519"
	"database/sql"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"uuid"

	"github.com/golang-jwt/jwt/v5"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/backup/continuous/target/targettest"
	"holon/cmd/internal/process/nodetest"
	"holon/modules/user"
)

const (
	// The turns of one node add up to more than the 60 rounds after which it compacts.
	backupTurns      = 7
	backupTurnLength = 5 * time.Second
	backupUsers      = 2000
)

// BenchmarkBackup reports the CPU time that a node takes for an order and its events: with the continuous backup off, to a folder and to
// S3, and for the binary that HOLON_BENCH_EARLIER names. The nodes take turns. x/off is the median of the ratios within a turn;
// x/off-in-all is the ratio of all CPU time, which has the compactions that a median leaves out. The orders of many users
// cost more than those of one, because each changes other pages of the indexes.
//
// The benchmark needs SeaweedFS, and takes 10 minutes for 7 turns of 5 s. The CPU time includes the compaction after every 60 rounds of
// the backup, but not the compaction after every 1,200. Each changed page is read, compressed, checksummed and uploaded whole, and read
// again for compaction.
func BenchmarkBackup(b *testing.B) {
	server := targettest.StartServer(b)
	seed := b.TempDir()
	first := binary
	earlier := os.Getenv(earlierBinaryVariable)
	if earlier != "" {
		first = earlier // an earlier release may not open what this one has written
	}
	tokens := seedUsers(b, first, seed)
	for _, users := range []int{1, len(tokens)} {
		for _, load := range []struct {
			name string
			pace time.Duration
		}{{"200-a-second", time.Second / 200}, {"full", 0}} {
			b.Run(fmt.Sprintf("users=%d/load=%s", users, load.name), func(b *testing.B) {
				sides := []*backupBenchNode{
					newBackupBenchNode(b, "off", binary, seed),
					newBackupBenchNode(b, "folder", binary, seed, "HOLON_BACKUP_TO="+b.TempDir()),
					newBackupBenchNode(b, "s3", binary, seed, bucketEnv(server.NewBucket(b))...),
				}
				if earlier != "" {
					sides = append(sides, newBackupBenchNode(b, "earlier", earlier, seed))
				}
				compareBackups(b, sides, tokens[:users], load.pace)
			})
		}
	}
}

// compareBackups measures the nodes in turns, and reports the cost of each relative to the first.
func compareBackups(b *testing.B, sides []*backupBenchNode, tokens []string, pace time.Duration) {
	for _, s := range sides {
		s.warmUp(b, tokens)
	}
	measured := measurements{}
	for turn := range backupTurns {
		cost := map[string]float64{}
		for i := range sides {
			s := sides[(turn+i)%len(sides)]
			before := s.cpu(b)
			orders := s.placeOrders(b, tokens, pace, backupTurnLength)
			cost[s.name] = float64((s.cpu(b) - before).Microseconds()) / float64(orders)
			measured.add(s.name+"-cpu-µs/order", cost[s.name])
			measured.add(s.name+"-orders/s", float64(orders)/backupTurnLength.Seconds())
		}
		for _, s := range sides[1:] {
			measured.add(s.name+"/off", cost[s.name]/cost["off"])
		}
	}
	for _, s := range sides[1:] {
		measured.add(s.name+"/off-in-all", s.cpuPerOrder(b)/sides[0].cpuPerOrder(b))
	}
	measured.report(b)
}

// backupBenchNode is one of the nodes that BenchmarkBackup compares.
type backupBenchNode struct {
	name string
	node *process
	// cpuAtStart is the node's CPU time after the warm-up. orders counts the orders since then.
	cpuAtStart time.Duration
	orders     int
}

func newBackupBenchNode(b *testing.B, name, path, seed string, env ...string) *backupBenchNode {
	dir := b.TempDir()
	files, err := filepath.Glob(filepath.Join(seed, "*.db"))
	require.NoError(b, err)
	for _, file := range files {
		content, err := os.ReadFile(file)
		require.NoError(b, err)
		require.NoError(b, os.WriteFile(filepath.Join(dir, filepath.Base(file)), content, 0o600))
	}
	return &backupBenchNode{name: name, node: startProgram(b, nodetest.Program{Path: path, Env: env}, dir)}
}

func (s *backupBenchNode) cpu(b *testing.B) time.Duration { return mustCPUTime(b, s.node.PID()) }

// warmUp places orders until the node has verified nearly every token once.
func (s *backupBenchNode) warmUp(b *testing.B, tokens []string) {
	for s.orders < 3*len(tokens) {
		s.placeOrders(b, tokens, 0, time.Second)
	}
	s.cpuAtStart, s.orders = s.cpu(b), 0
}

func (s *backupBenchNode) cpuPerOrder(b *testing.B) float64 {
	return float64(s.cpu(b)-s.cpuAtStart) / float64(s.orders)
}

// placeOrders places orders of random users over 64 connections, one per pace, or without pause if pace is 0. It returns their number
// once all events are delivered and the backup has caught up.
func (s *backupBenchNode) placeOrders(b *testing.B, tokens []string, pace, length time.Duration) int {
	const connections = 64
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: connections}}
	defer client.CloseIdleConnections()
	var begun, placed atomic.Int64
	var clients sync.WaitGroup
	began := time.Now()
	for range connections {
		clients.Go(func() {
			for {
				due := time.Duration(begun.Add(1)) * pace
				if max(due, time.Since(began)) > length {
					return
				}
				<-time.After(due - time.Since(began))
				r := newRequest(b, "POST", s.node.URL+"/orders", tokens[rand.N(len(tokens))], oneBookOrder)
				r.Header.Set("Idempotency-Key", uuid.New().String())
				resp, err := client.Do(r)
				if err != nil {
					b.Error(err)
					return
				}
				text, _ := io.ReadAll(resp.Body)
				_ = resp.Body.Close()
				switch resp.StatusCode {
				case http.StatusCreated:
					placed.Add(1)
				case http.StatusServiceUnavailable: // shed at full load
				default:
					b.Errorf("status %d: %s", resp.StatusCode, text)
					return
				}
			}
		})
	}
	clients.Wait()
	s.node.AwaitEventsDelivered()
	for done := false; !done; { // all nodes are polled alike, because polling costs CPU too
		<-time.After(time.Second)
		state := s.node.backupStatus()
		done = state == nil || state.LagSeconds == 0 && len(state.UnsavedModules) == 0
		require.True(b, state == nil || state.Fault == "", "%+v", state)
	}
	s.orders += int(placed.Load())
	return int(placed.Load())
}

// seedUsers fills a data dir with users, and returns their tokens. Signing up and in would hash two passwords for each, which takes minutes.
func seedUsers(b *testing.B, path, dir string) []string {
	startBinary(b, path, dir).Stop()
	db, err := sql.Open("sqlite", filepath.Join(dir, "user.db"))
	require.NoError(b, err)
	defer db.Close()
	var keyID string
	var key []byte
	require.NoError(b, db.QueryRow("SELECT id, private_key FROM signing_keys WHERE state = 'current'").Scan(&keyID, &key))
	var tokens, accounts, customers []string
	for range backupUsers {
		id, now := uuid.NewV7().String(), time.Now()
		token := jwt.NewWithClaims(jwt.SigningMethodEdDSA, jwt.RegisteredClaims{
			Issuer: user.Issuer, Audience: jwt.ClaimStrings{user.Audience}, Subject: id, ID: uuid.New().String(),
			IssuedAt: jwt.NewNumericDate(now), ExpiresAt: jwt.NewNumericDate(now.Add(time.Hour)),
		})
		token.Header["kid"] = keyID
		signed, err := token.SignedString(ed25519.PrivateKey(key))
		require.NoError(b, err)
		hash := strings.Repeat(uuid.New().String(), 3)[:97]
		tokens, customers = append(tokens, signed), append(customers, fmt.Sprintf("('%s', 1, false)", id))
		accounts = append(accounts, fmt.Sprintf("('%[1]s', 'Ada Lovelace', '%[1]s@example.com', '%[1]s@example.com', '%s', false, 1, 1, 1)", id, hash))
	}
	_, err = db.Exec("INSERT INTO accounts (id, name, email, email_key, password_hash, admin, version, created_at, updated_at) VALUES " +
		strings.Join(accounts, ", ") + "; ATTACH '" + filepath.Join(dir, "order.db") + "' AS o; " +
		"INSERT INTO o.customers (user_id, version, deleted) VALUES " + strings.Join(customers, ", "))
	require.NoError(b, err)
	return tokens
}
