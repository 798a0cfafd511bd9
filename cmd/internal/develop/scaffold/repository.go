package scaffold

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
)

// ErrNoGit says that git is not installed.
var ErrNoGit = errors.New("git is not installed")

// Repository makes a program's folder a git repository, without a commit. A folder that is part of one already stays so.
func Repository(ctx context.Context, dir string) error {
	if _, err := exec.LookPath("git"); err != nil {
		return ErrNoGit
	}
	within := exec.CommandContext(ctx, "git", "rev-parse", "--is-inside-work-tree")
	within.Dir = dir
	if within.Run() == nil {
		return nil
	}
	made := exec.CommandContext(ctx, "git", "init", "-q")
	made.Dir = dir
	if said, err := made.CombinedOutput(); err != nil {
		return fmt.Errorf("git init: %w: %s", err, said)
	}
	return nil
}
