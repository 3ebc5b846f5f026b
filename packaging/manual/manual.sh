#!/bin/sh
# Prints a manual page: a template in which the line @FLAGS@ stands for what a program says with
# --help, of its commands too.
#
#   manual.sh TEMPLATE VERSION PROGRAM...
set -eu

template=$1 version=$2
shift 2

# commands_of: the names in the lists `Subcommands:` and `Commands to ...:`.
commands_of() { sed -nE '/^(Subcommands|Commands to .*):$/,/^$/ s/^  ([a-z-]+).*/\1/p'; }

# help_of PROGRAM COMMAND...
help_of() (
  help=$("$@" --help 2>/dev/null)
  printf '@COMMAND@\n%s\n' "$help"
  for command in $(printf '%s\n' "$help" | commands_of); do help_of "$@" "$command"; done
)

help_of "$@" | awk -v version="$version" -v template="$template" '
  function plain(text) {
    gsub(/\\/, "\\e", text)
    gsub(/-/, "\\-", text)
    sub(/^[.\x27]/, "\\\\\\&&", text)
    return text
  }
  # A flag with its text behind it, or below it when it fills the line.
  function print_flag(line,    split_at) {
    if (line !~ /^  [^ ]/ && line !~ /^ +--/) {
      sub(/^ +/, "", line)
      print plain(line)
      return
    }
    sub(/^ +/, "", line)
    sub(/\]  Excludes:/, "] Excludes:", line)  # CLI11 puts two blanks after a default
    split_at = match(line, /  +/)
    print ".TP\n.B " plain(split_at ? substr(line, 1, split_at - 1) : line)
    if (split_at) print plain(substr(line, split_at + RLENGTH))
  }
  BEGIN {
    while ((getline line < template) > 0 && line != "@FLAGS@") {
      gsub(/@VERSION@/, version, line)
      print line
    }
  }
  /^@COMMAND@$/ { commands++; section = ""; about = ""; next }
  /^ *$/ { if (section ~ /^Commands to /) print ".PP"; next }
  /^Usage: / {
    # What the program is and how it is called stands in the template.
    if (commands > 1) print ".SS " plain(substr($0, 8)) "\n" plain(about)
    next
  }
  /^[^ ].*:$/ {
    section = substr($0, 1, length($0) - 1)
    if (commands > 1 && section ~ /^Examples?$/) print ".PP\n" $0
    if (commands == 1 && section !~ /^(Subcommands|Usage|Flags)$/) print ".SS " plain(section)
    next
  }
  commands > 1 && section ~ /^Examples?$/ || section ~ /^Commands to / && /^   / {
    sub(/^ +/, "")
    print ".br\n" plain($0)
    next
  }
  section == "" { about = $0; next }
  section ~ /^(Subcommands|Usage)$/ || (commands > 1 && /^  -h,--help/) { next }
  { print_flag($0) }
  END { while ((getline line < template) > 0) print line }
'
