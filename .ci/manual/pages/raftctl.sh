# shellcheck shell=bash
skip 'cargo install' 'the step builds raftctl'
start_cluster
block 'raftctl members'
prints 'LAG  WEIGHT  PROTOCOL  PROGRAM  RELEASE' 'This is the view of the leader'

commands=$(raftctl --help | sed -n '/^Commands:/,/^$/p' | grep -oE '^  [a-z-]+' | grep -vw help)
for name in $commands; do
  grep -q "^| \`${name}[ \`]" "${root:?}/docs/raftctl.md" || fail "no table has the command $name"
done
