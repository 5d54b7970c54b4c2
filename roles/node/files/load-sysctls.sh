# Loads only the given files: the host's other files may be outdated or invalid.
# A leading hyphen marks a key that the kernel may lack (sysctl.d(5)). sysctl tolerates that only
# with --ignore, which would also hide a misspelt key.
grep -hv '^ *-' "$@" | sysctl --quiet --load -
grep -h '^ *-' "$@" | sysctl --quiet --ignore --load -
