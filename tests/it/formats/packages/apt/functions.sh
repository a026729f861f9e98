# shellcheck shell=sh
# An apt and a gpg that keep everything in the home directory, and packages and archives for them.

export APT_CONFIG="$HOME/apt.conf" GNUPGHOME="$HOME/gpg" GOSSAMER_APT_SIGNING_KEY="$HOME/apt.asc"
url=https://registry.example.org/artifacts/apt/shop

prepare() {
  mkdir -m 700 gpg
  mkdir -p state/lists/partial state/archives/partial root/var/lib/dpkg
  for part in apt.conf.d auth.conf.d keyrings preferences.d sources.list.d trusted.gpg.d; do mkdir -p etc/$part; done
  : >root/var/lib/dpkg/status
  cat >apt.conf <<EOF
Dir { Etc "$HOME/etc"; State "$HOME/state"; Cache "$HOME/state"; Log "$HOME/state"; State::status "$HOME/root/var/lib/dpkg/status"; };
APT { Sandbox::User "root"; Update::Error-Mode "any"; Architecture "amd64"; Architectures "amd64"; };
Acquire { https::CaInfo "$HOME/ca.crt"; Retries "0"; Languages "en"; };
DPkg { Use-Pty "0"; Options { "--root=$HOME/root"; "--log=/dev/null"; }; };
EOF
}

# deb NAME VERSION [ARCHITECTURE [COMPRESSION]] writes a package with new content, and prints its name.
deb() (
  tree=$(mktemp -d -p "$HOME") file="$1_$2_${3:-all}.deb"
  mkdir -m 755 "$tree/DEBIAN"
  printf '%s\n' "Package: $1" "Version: $2" "Architecture: ${3:-all}" 'Maintainer: Jö <a@example.org>' 'Section: misc' \
    'Priority: optional' 'Suggests: aa (>= 1:2) | bb' "Description: the $1" ' One.' ' .' ' Two.' "X-Build: $tree" >"$tree/DEBIAN/control"
  echo "$2" >"$tree/$1"
  dpkg-deb -Z"${4:-gzip}" -b "$tree" "$file" >&2
  echo "$file"
)

# Publishes www/debian/pool as Debian does: in xz, with sources and translations, by hash, and with a pdiff.
archive() (
  cd www/debian || exit
  main=dists/trixie/main
  mkdir -p $main/binary-amd64/Packages.diff $main/source $main/i18n $main/dep11
    echo listed | tee $main/Contents-all $main/Contents-amd64 >$main/dep11/Components-all.yml
  rm -f dists/trixie/*Release
  apt-ftparchive packages pool >$main/binary-amd64/Packages
  apt-ftparchive sources pool >$main/source/Sources
  printf 'Package: other\nDescription-md5: %032d\nDescription-en: translated\n' 0 >$main/i18n/Translation-en
  echo 'SHA256-Current: 0 0' >$main/binary-amd64/Packages.diff/Index
  set -- $main/binary-amd64/Packages $main/source/Sources $main/i18n/Translation-en
  xz -0kf "$@"
  apt-ftparchive -o APT::FTPArchive::DoByHash=true -o APT::FTPArchive::Release::Suite=trixie release dists/trixie >../Release
  rm "$@"
  gpg -u upstream@example.org --clearsign -o dists/trixie/InRelease ../Release
  gpgconf --kill gpg-agent
  # nginx's validators have whole seconds.
  echo >>../editions
  touch -d "1 hour ago $(wc -l <../editions) seconds" dists/trixie/InRelease
)

# A new client with these sources.
client() {
  rm -f etc/sources.list.d/* etc/preferences.d/* state/lists/*_*
  echo "machine registry.example.org login token password $TOKEN" >etc/auth.conf.d/shop.conf
  printf '%s\n' "$@" >etc/sources.list
  apt-get update >&2
}

get() {
  path=$1
  shift
  curl -sSL --fail-with-body -u "token:$TOKEN" "$@" "$url/$path"
}

status() { get "$@" -o /dev/null -w '%{http_code} ' || true; }

push() { gossamer push apt --repo shop "$@" >&2; }

versions() { apt-cache madison "$1" | cut -d '|' -f 2 | xargs; }
