package scaffold

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// gitRepository is a repository that git can clone. An empty revision means its default branch.
type gitRepository struct{ url, revision string }

var (
	// gitURLPattern splits a URL, USER@HOST:PATH or a local path from an optional @REVISION or #REVISION. Its second group is the
	// scheme and host, and is empty for a local path.
	gitURLPattern = regexp.MustCompile(`^(((?:https?|ssh|git|file)://[^/]*/|\w[\w.@-]+:/?[^/:])?.+?)(?:[@#](\w[\w.+/-]*))?$`)
	// revisionPagePattern matches the web page of a repository, branch, tag or commit on GitHub or GitLab.
	revisionPagePattern = regexp.MustCompile(`^(https?://[^/]+/[^/]+/.+?)(?:(?:/-)?/(?:tree|commit|tags|releases/tag)/([^?]+?))?/?(?:\?.*)?$`)
)

// parseGitRepository returns nil unless text is a git URL or the path of a local repository.
func parseGitRepository(text string) *gitRepository {
	withRevision := revisionPagePattern.ReplaceAllString(text, "$1@$2")
	found := gitURLPattern.FindStringSubmatch(strings.TrimSuffix(withRevision, "@"))
	if found == nil {
		return nil
	}
	exists := func(path ...string) bool {
		_, err := os.Stat(filepath.Join(path...))
		return err == nil
	}
	r := &gitRepository{url: found[1], revision: found[3]}
	if exists(strings.TrimPrefix(text, "file://")) { // an @ is part of the path
		r = &gitRepository{url: text}
	}
	isURL := found[2] != ""
	isBare := exists(r.url, "HEAD")
	isCloneWithRevision := exists(r.url, ".git") && r.revision != ""
	if isURL || isBare || isCloneWithRevision {
		return r
	}
	return nil
}

// checkOutHolon clones the repository into an empty folder, and checks that it has holon's source. git uses the user's credentials.
func (r gitRepository) checkOutHolon(ctx context.Context, folder string, log io.Writer) error {
	for _, args := range [][]string{
		{"clone", "--quiet", "--no-checkout", "--config", "core.autocrlf=false", "--", r.url, folder},
		{"-C", folder, "checkout", "--quiet", cmp.Or(r.revision, "HEAD"), "--"},
	} {
		c := exec.CommandContext(ctx, "git", args...)
		c.Stderr = log
		if err := c.Run(); err != nil {
			return fmt.Errorf("git cannot check out %s of %s (%w): check the address, and name a tag, branch or commit after an @", cmp.Or(r.revision, "HEAD"), r.url, err)
		}
	}
	if goModule, _ := readGoModulePath(folder); goModule != "holon" {
		return fmt.Errorf("%s is not holon's repository: it has no go.mod of the module holon", r.url)
	}
	return nil
}
