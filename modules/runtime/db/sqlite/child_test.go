package sqlite_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/storagetest"
	"holon/transport/status"
)

// runChild is the main function of a child process. It opens the store in the given dir, and then either holds it or writes to it until it
// is killed. It prints the id of every row whose write has succeeded.
func runChild(part string, args []string) int {
	p := storagetest.Params(args[0])
	p.Node = "child-node"
	db, err := moduledb.New(p)
	if err != nil {
		panic(err)
	}
	s := storagetest.Store{DB: db, Queries: moduledb.Bind(db, storagetest.PrepareNotes)}
	if err := s.Open(context.Background()); err != nil {
		panic(err)
	}
	fmt.Println("open")
	if part == "write" {
		childWrites(s)
	}
	if witness := witnesses[part]; witness != nil {
		childWitnesses(s, witness)
	}
	if part == "newest" {
		id, err := witnesses["query"](context.Background(), s)
		if err != nil {
			panic(err)
		}
		fmt.Println(id)
	}
	if part == "quota" {
		for writeAndPrint(s) {
		}
	}
	_, _ = io.Copy(io.Discard, os.Stdin) // until the parent is gone
	return 0
}

// writeAndPrint writes a row and prints the result. It returns false when the parent is gone.
func writeAndPrint(s storagetest.Store) bool {
	code := "ok"
	if err := s.Insert(context.Background(), uuid.New().String(), "body"); err != nil {
		code = status.From(err).Code.String()
	}
	_, err := fmt.Println(code)
	return err == nil
}

func childWrites(s storagetest.Store) {
	var wg sync.WaitGroup
	for range 16 {
		wg.Go(func() {
			for {
				id := uuid.New().String()
				if err := s.Insert(context.Background(), id, "body of "+id); err != nil {
					panic(err)
				}
				if _, err := fmt.Println(id); err != nil {
					return // the parent is gone
				}
			}
		})
	}
	wg.Wait()
}

// child is another process that has a store open.
type child struct {
	*exec.Cmd
	lines *bufio.Scanner
}

func startChild(t *testing.T, part, dir string) *child {
	t.Helper()
	cmd := exec.Command(os.Args[0], dir)
	cmd.Env = append(os.Environ(), childEnv+"="+part)
	cmd.Stderr = os.Stderr
	_, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	c := &child{Cmd: cmd, lines: bufio.NewScanner(out)}
	t.Cleanup(func() {
		if c.ProcessState == nil {
			c.kill(t)
		}
	})
	require.True(t, c.lines.Scan(), "the child opened the store")
	return c
}

// kill ends the child as a crash would, and returns the complete lines of its output that were not read yet.
func (c *child) kill(t *testing.T) (rest []string) {
	t.Helper()
	require.NoError(t, c.Process.Kill())
	for c.lines.Scan() {
		rest = append(rest, c.lines.Text())
	}
	require.Error(t, c.Wait())
	return rest
}
