# shellcheck shell=bash disable=SC1091
# Publishes and fetches with each client, only by the commands that the console offers at a URL.
# Usage: clients.sh URL CLIENT...
set -e
. ./env
core=$1 scripts=$(dirname "$0")
secret=$(gossamer access-token create pasted --repositories '**' --rights pull,push,delete)
reader=$(gossamer access-token create reader --repositories 'artifacts/yum/team/**' --rights pull)
export CURL_CA_BUNDLE=$HOME/ca.crt

api() { curl -sS --fail-with-body -u "token:$secret" "$core/api/v1/$1"; }
session=$(api session)
is_visitor() { test -n "${ANONYMOUS:-}"; }
if is_visitor; then session=$(curl -sS --fail-with-body "$core/api/v1/session"); fi

# Opens the page of a repository. It needs a tag to have one, so it gets an empty index.
open() {
  repository=$1
  local type=application/vnd.oci.image.index.v1+json stored=$1
  [[ $1 != artifacts/* ]] || stored=$1/seed
  curl -sS --fail-with-body -u "token:$secret" -X PUT -H "Content-Type: $type" "$core/v2/$stored/manifests/seed" \
    -d "{\"schemaVersion\": 2, \"mediaType\": \"$type\", \"manifests\": []}"
  page=$(api "content/repository?repository=$1")
}

# The names that the page lists, with a further query.
listed() { api "content/entries?repository=$repository&$1" | jq -r '[.entries[].name] | sort | join(" ")'; }

# The only version of the only package, as a subject.
version() {
  api "content/entries?repository=$repository&view=packages" | jq -c '.entries[] | {package: .name, version}'
}

# paste GROUP SUBJECT [ANSWER...] runs a group of commands in this shell.
paste() {
  node --no-warnings "$scripts/render.mjs" "$core" "$1" "$session" "$page" "$2" >~/commands
  if is_visitor && [ "$1" = setup ]; then
    printf '%s\n' "${@:4}" >~/answers # the first is the token
  else
    test -s ~/commands
    printf '%s\n' "${@:3}" >~/answers
  fi
  while IFS= read -rd '' -u 3 title && IFS= read -rd '' -u 3 text; do
    printf '$ %s\n' "$text"
    echo "$title" >>~/titles
    case $text in
      *' login '*--username*) echo a-long-password | script -qec "$text" /dev/null ;; # it asks on a terminal
      *) eval "${text//\/etc\/yum.repos.d/$HOME/repos}" ;;
    esac || exit 1
  done 3<~/commands <~/answers
}

# refuses CAUSE GROUP SUBJECT [ANSWER...]
refuses() {
  if (paste "${@:2}") 2>~/refusal; then exit 1; fi
  cat ~/refusal
  grep -q "$1" ~/refusal
}

# The facts on the page of the only file in a repository of the registry.
facts() {
  local tag
  tag=$(api "content/entries?repository=$repository&view=files" | jq -r '.entries[0].tag')
  api "content/artifact?stored=$1&tag=$tag" | jq '.content.facts | debug'
}

with_static() {
  name="-it's \$a [b] #1 ü?.txt"
  echo hello >"./$name"
  open artifacts/static/team/docs
  paste setup {} an-expired-token
  paste setup {} "$secret"
  paste publish {} "./$name"
  rm "./$name"
  paste use "$(jq -n --arg name "./$(listed view=files)" '{name: $name[2:]}')"
  echo mine >index.html
  paste publish {} index.html
  paste use {}
  cmp index.html artifacts/static/team/docs/file/index.html
  test "$(find artifacts -type f | wc -l)" = 2
  grep hello "./$name"
  grep -r hello artifacts/static
}

with_mirror() {
  mkdir ~/www/docs
  echo hello >~/www/docs/README
  GOSSAMER_TOKEN=$secret gossamer mirror set team https://mirror.example.org/
  GOSSAMER_TOKEN=$secret gossamer mirror sync team
  open artifacts/mirror/team
  paste setup {} "$secret"
  paste use '{"name": "docs/README"}'
  paste use {}
  cmp README artifacts/mirror/web/v1/team/docs/README
  test "$(find artifacts -type f)" = artifacts/mirror/web/v1/team/docs/README
}

with_yum() {
  mkdir ~/repos
  sed -i "s|reposdir=/dev/null|reposdir=$HOME/repos --setopt=sslcacert=$HOME/ca.crt -y|" ~/bin/dnf
  open artifacts/yum/unsigned
  refuses 'no metadata' setup {} "$secret" ''
  gossamer push yum --repo unsigned ~/hello-*.rpm
  for answer in '' none; do
    paste setup {} "$secret" "$answer" >said
    test "$(grep -c 'NOT be checked.$' said)" = 2
  done
  ROOT=unsigned paste use "$(version)"
  rm ~/repos/*

  rpmsign -D "__gpg $(command -v gpg)" -D '_gpg_name packager@example.org' --addsign ~/hello-*.rpm
  gpgconf --kill gpg-agent
  gossamer push yum --repo team/9 ~/hello-*.rpm
  gossamer yum settings team/9 --key ~/packager.asc
  open artifacts/yum/team/9
  paste setup {} "$reader" ''
  chmod 644 ~/repos/*.repo # as if the repository had been public
  paste setup {} "$secret" ''
  is_visitor || test "$(stat -c %a ~/repos/*.repo)" = 600
  is_visitor || refuses 'status 401' setup {} an-expired-token ''
  test "$(cat ~/repos/*.repo | grep -c gpgcheck=1)" = 2
  paste publish {} ~/hello-*.rpm
  test "$(version)" = '{"package":"hello-world","version":"1.0-1"}'
  paste use "$(version)"
  paste use "{\"name\": \"$(listed view=files)\"}"
  cmp hello-*.rpm ~/hello-*.rpm
  test -s ~/root/opt/hello-world

  rm ~/repos/*
  gossamer repo snapshot yum/team/9 yum/frozen
  facts artifacts/yum/frozen/packages | jq -ne 'input | .description and .license and .architecture and any(.provides[]; startswith("hello-world = "))'
  page=$(api content/repository?repository=artifacts/yum/frozen)
  paste setup {} "$secret" ~/index.asc
  ROOT=frozen refuses 'GPG check FAILED' use "$(version)"
}

with_pypi() {
  mv ~/dist .
  open artifacts/pypi/team
  paste setup {} "$secret"
  paste publish {}
  paste use "$(version)"
  test -s ~/installed/demo.py
  test "$(listed view=files)" = "$(ls dist)"
  gossamer pypi yank team demo 1.0
  gossamer repo promote pypi/team pypi/stable
  facts artifacts/pypi/stable/demo | jq -ne 'input | .requires_dist == []'
}

with_ostree() {
  mkdir tree
  echo hello >tree/greeting
  ostree init --repo=build --mode=archive
  ostree commit --repo=build --branch=demo/stable tree
  open artifacts/ostree/team
  is_visitor || refuses 'status 401' setup {} an-expired-token none ''
  refuses 'or answer none' setup {} "$secret" '' ''
  paste setup {} "$secret" none ''
  ostree config --repo team-* --group 'remote "origin"' set tls-ca-path ~/ca.crt
  paste publish {} build
  paste use {} demo/stable
  ostree cat --repo team-* demo/stable /greeting

  ostree commit --repo=build --branch=demo/signed --gpg-sign=packager@example.org tree
  ostree summary --repo=build -u --gpg-sign=index@example.org
  gpgconf --kill gpg-agent
  paste publish {} build
  refuses 'summary is signed' setup {} "$secret" none ''
  paste setup {} "$secret" ~/packager.asc ''
  refuses 'public key not found' use {} demo/signed
  paste setup {} "$secret" ~/packager.asc ~/index.asc
  paste use {} demo/signed
  refuses 'no signatures found' use {} demo/stable
}

with_npm() {
  export NODE_EXTRA_CA_CERTS=~/ca.crt npm_config_update_notifier=false
  echo '{"name": "@acme/ui", "version": "1.0.0"}' >package.json
  open artifacts/npm/team
  paste setup {} "$secret"
  paste publish {}
  echo {} >package.json
  paste use "$(version)"
  test -s node_modules/@acme/ui/package.json
  test "$(listed 'view=packages&package=@acme/ui&version=1.0.0')" = @acme/ui/-/ui-1.0.0.tgz
}

with_maven() {
  export JAVA_TOOL_OPTIONS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData -Duser.home=$HOME
    -Djavax.net.ssl.trustStore=$HOME/trust -Djavax.net.ssl.trustStorePassword=public"
  export MAVEN_ARGS="--batch-mode -Dmaven.repo.local.tail=$MAVEN_TOOLS/repository"
  keytool -importcert -noprompt -file ~/ca.crt -keystore ~/trust -storepass public
  sed '/<dependency>/d; /<execution>/d; s/com.acme/org.example/' "$MAVEN_TOOLS/pom.xml" >pom.xml
  open artifacts/maven/team
  paste setup {} "$secret"
  # The user's own settings stay in effect. These keep Maven from its default repository.
  echo "<settings><mirrors><mirror><id>none</id><mirrorOf>central</mirrorOf><url>file://$PWD/none</url></mirror></mirrors></settings>" >~/.m2/settings.xml
  paste publish {}
  rm -r pom.xml ~/.m2/repository/org/example
  paste use "$(version)"
  cmp target/*.jar ~/.m2/repository/org/example/app/*/app-1.0-2*.jar
  files=$(api "content/entries?repository=$repository&view=packages&package=org.example:app&version=$(version | jq -r .version)")
  paste use "$(jq '.entries[] | select(.name | endswith(".jar"))' <<<"$files")"
  cmp target/*.jar app-1.0-2*.jar

  # The main file is the last, whatever else a version has.
  for endings in '-tests.jar .pom' '.pom -sources.jar .zip'; do
    name=of-${endings##*.}
    echo "<project><modelVersion>4.0.0</modelVersion><groupId>org.example</groupId><artifactId>$name</artifactId>
      <version>1</version><packaging>pom</packaging></project>" >"$name-1.pom"
    for ending in $endings; do
      test "$ending" = .pom || cp target/*.jar "$name-1$ending"
      curl -sS --fail-with-body -u "token:$secret" -T "$name-1$ending" "$core/$repository/org/example/$name/1/"
    done
    files=$(api "content/entries?repository=$repository&view=packages&package=org.example:$name&version=1")
    paste use "$(jq --arg package "org.example:$name" '{$package, version: "1", files: .entries}' <<<"$files")"
    cmp "$name-1$ending" ~/.m2/repository/org/example/"$name/1/$name-1$ending"
  done
}

with_apt() {
  mount --bind ~/etc /etc/apt
  mkdir -p ~/www/debian/pool
  (cd ~/www/debian/pool && deb other 2.0)
  gpg --batch --passphrase '' --quick-generate-key upstream@example.org ed25519 sign never
  gpg --armor --export upstream@example.org >~/etc/trusted.gpg.d/upstream.asc
  (cd && archive)
  GOSSAMER_TOKEN=$secret gossamer repo set apt/team --upstream https://mirror.example.org/debian/
  open artifacts/apt/team
  paste setup {} "$secret" '' '' trixie ''
  grep "${GOSSAMER_APT_SIGNING_KEY:+signed-by}" /etc/apt/sources.list.d/*
  refuses 'Name a suite' setup {} "$secret" '' '' '' ''
  if ! is_visitor && (paste setup {} expired-token '' '' trixie ''); then exit 1; fi # and the key stays
  paste publish {} "$(deb demo 1:1.0~rc1)" '' ''
  paste publish {} "$(deb extra 1.0)" stable contrib
  sed -i 's/signed-by=[^]]*/trusted=yes/' /etc/apt/sources.list.d/* # as if main had been added before the key
  paste setup {} "$secret" stable contrib trixie ''
  paste use {} extra
  paste use "$(version | grep demo)"
  paste use {} other
  cat ~/root/demo ~/root/extra ~/root/other
}

with_cargo() {
  export CARGO_HTTP_CAINFO=~/ca.crt
  cargo new --vcs none --lib Acme_Text
  cargo new --vcs none app
  open artifacts/cargo/team
  paste setup {} "$secret"
  paste setup {} "$secret"
  cd Acme_Text
  paste publish {}
  cd ../app
  paste use "$(version)"
  cargo remove Acme_Text
  files=$(api "content/entries?repository=$repository&view=packages&package=acme-text&version=0.1.0")
  paste use "$(jq '{package: "acme-text", version: "0.1.0", files: .entries}' <<<"$files")"
  grep 'Acme_Text.*"=0.1.0"' Cargo.toml
  cargo fetch
}

with_go() {
  export GOTOOLCHAIN=local GOFLAGS=-modcacherw
  go telemetry off
  go env -w GOPROXY=off
  printf 'module example.org/Acme/greet\n\ngo 1.21\n' >go.mod
  echo package greet >greet.go
  open artifacts/go/team
  paste setup {} "$secret"
  paste publish {} v1.0.0
  if [[ $core = http:* ]] && ! is_visitor; then
    test -z "$(node --no-warnings "$scripts/render.mjs" "$core" use "$session" "$page" "$(version)")"
    page={} # the others are not offered
    return
  fi
  go mod edit -module example.org/app
  in_part() { version | jq --arg stored "$repository/$1" '.files = [{$stored}]'; }
  node --no-warnings "$scripts/render.mjs" "$core" use "$session" "$page" "$(in_part upstream)" | grep -qz '^go get'
  paste use "$(in_part files)"
  grep 'greet v1.0.0' go.mod
}

with_charts() {
  open artifacts/charts/team
  paste setup {} "$secret"
  paste publish {} ~/charts/samples/hello-0.9.0.tgz
  paste use "$(version)"
  cmp hello-0.9.0.tgz ~/charts/samples/hello-0.9.0.tgz
}

# registry REPOSITORY TYPE ANSWER... pushes, and pulls by tag and by digest.
registry() {
  export REGISTRY_AUTH_FILE=$PWD/auth.json DOCKER_CONFIG=$PWD
  echo {} >auth.json
  open "$1"
  paste setup "{\"artifact_type\": \"$2\"}"
  paste publish "{\"artifact_type\": \"$2\"}" "${@:3}"
  subject=$(api "content/entries?repository=$1&view=tags" | jq '.entries[] | select(.tag != "seed") | {tag, digest, artifact_type}')
  mkdir pulled
  cd pulled
  paste use "$subject"
  rm -f notes.txt # oras replaces no file
  paste use "$(jq 'del(.tag)' <<<"$subject")"
}

with_podman() {
  registry team/app '' "$(cd && podman pull -q oci:image:latest)" ''
  podman image exists "${core#*//}/team/app:latest"
}

with_oras() {
  echo hello >notes.txt
  registry team/notes text/plain 1 notes.txt
  grep hello notes.txt
  echo mine >notes.txt
  refuses 'overwrite' use "$subject"
  grep mine notes.txt
}

with_helm() {
  registry team/hello application/vnd.cncf.helm.config.v1+json ~/charts/samples/hello-0.9.0.tgz
  cmp hello-0.9.0.tgz ~/charts/samples/hello-0.9.0.tgz
}

echo "ca_certificate = $HOME/ca.crt" >.wgetrc
for client in "${@:2}"; do
  rm -f .netrc titles
  mkdir "with-$client"
  set +e
  (
    set -e
    cd "with-$client"
    "with_$client"
    if is_visitor; then echo 'Log in' >>~/titles; fi
    jq -e --rawfile pasted ~/titles '[.presentation.commands[]?.title] - ($pasted | split("\n")) | debug == []' <<<"$page"
  ) >"with-$client.log" 2>&1
  status=$?
  echo "$client has ended with $status after $SECONDS s"
  if ((status)); then
    tail -n 25 "with-$client.log" >&2
    has_failed=1
  fi
done
test -z "$has_failed" && echo 'All commands work.'
