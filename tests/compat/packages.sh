# shellcheck shell=bash
# One sample package in each package format, for the scripts here. It is published with curl, as its client would.

# shellcheck source=tests/compat/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

# shellcheck disable=SC2034 # Not every script that reads this one needs it.
formats=(npm maven apt cargo go nuget gems helm)

# package_path FORMAT VERSION: where a repository serves the package.
package_path() {
    case $1 in
    npm) echo "sample/-/sample-$2.tgz" ;;
    maven) echo "org/example/sample/$2/sample-$2.jar" ;;
    apt) echo "pool/stable/-/main/sample/sample_$2_all.deb" ;;
    cargo) echo "api/v1/crates/sample/$2/download" ;;
    go) echo "example.org/sample/@v/v$2.zip" ;;
    nuget) echo "v3/content/sample/$2/sample.$2.nupkg" ;;
    gems) echo "gems/sample-$2.gem" ;;
    helm) echo "charts/sample-$2.tgz" ;;
    esac
}

# index_path FORMAT: where a repository lists the versions of the package.
index_path() {
    case $1 in
    npm) echo sample ;;
    maven) echo org/example/sample/maven-metadata.xml ;;
    apt) echo dists/stable/main/binary-amd64/Packages ;;
    cargo) echo index/sa/mp/sample ;;
    go) echo example.org/sample/@v/list ;;
    nuget) echo v3/content/sample/index.json ;;
    gems) echo info/sample ;;
    helm) echo index.yaml ;;
    esac
}

# package_file FORMAT VERSION: the archive that `push_package` has published.
package_file() { echo "$scratch/packages/$1-$2/archive.bin"; }

# push_package FORMAT URL VERSION, where the URL is that of a repository.
push_package() (
    local archive
    archive=$(package_file "$1" "$3")
    mkdir -p "${archive%/*}" && cd "${archive%/*}" && "push_$1" "$2" "$3" "$archive"
)

# Each takes the URL, the version and the archive to write, and has the working directory to itself.
push_npm() {
    mkdir -p package
    echo "{\"name\":\"sample\",\"version\":\"$2\"}" >package/package.json
    tar --owner=0 --group=0 -czf "$3" package/package.json
    jq --arg data "$(base64 -w0 "$3")" '{
        name, versions: {(.version): .}, "dist-tags": {latest: .version}, _attachments: {"sample.tgz": {$data}}
    }' package/package.json | http -X PUT -H 'Content-Type: application/json' --data-binary @- "$1/sample"
}

push_maven() {
    local jar
    jar=$1/$(package_path maven "$2")
    echo "$2" >version
    zip -qX "$3" version
    echo "<project><groupId>org.example</groupId><artifactId>sample</artifactId><version>$2</version></project>" >pom
    http -T "$3" "$jar" && http -T pom "${jar%.jar}.pom" && http -X PUT -d "$(sha256 <"$3")" "$jar.sha256"
}

push_apt() {
    mkdir -p root/DEBIAN
    chmod 755 root/DEBIAN
    printf '%s\n' 'Package: sample' "Version: $2" 'Architecture: all' 'Maintainer: compat <compat@example.org>' \
        'Description: sample' >root/DEBIAN/control
    dpkg-deb --root-owner-group -Zgzip --build root "$3" >/dev/null
    http -T "$3" "$1/upload"
}

# The crate has as many features as `features` says, by default none.
push_cargo() {
    mkdir -p "sample-$2"
    printf '%s\n' '[package]' 'name = "sample"' "version = \"$2\"" >"sample-$2/Cargo.toml"
    tar --owner=0 --group=0 -czf "$3" "sample-$2/Cargo.toml"
    jq -nc --arg vers "$2" --argjson count "${features:-0}" \
        '{name: "sample", $vers, features: ([range($count) | {"feature-\(.)": []}] | add)}' >metadata
    { with_length metadata && with_length "$3"; } | http -X PUT --data-binary @- "$1/api/v1/crates/new"
}

# Prints a file of less than 64 KiB after its length, in four bytes with the lowest first.
with_length() {
    local length
    length=$(wc -c <"$1")
    printf %b "$(printf '\\x%02x' $((length & 255)) $((length >> 8)) 0 0)"
    cat "$1"
}

push_go() {
    mkdir -p "example.org/sample@v$2"
    echo 'module example.org/sample' >"example.org/sample@v$2/go.mod"
    zip -qrDX "$3" example.org
    http -T "$3" "$1/$(package_path go "$2")"
}

push_nuget() {
    echo "<package><metadata><id>Sample</id><version>$2</version></metadata></package>" >Sample.nuspec
    zip -qX "$3" Sample.nuspec
    http -T "$3" "$1/v3/package"
}

push_gems() {
    printf '%s\n' 'name: sample' 'version: !ruby/object:Gem::Version' "  version: $2" 'summary: sample' | gzip -n >metadata.gz
    echo "$2" >version
    tar --owner=0 --group=0 -czf data.tar.gz version
    tar --owner=0 --group=0 --blocking-factor=1 -cf "$3" metadata.gz data.tar.gz
    http -H 'Content-Type: application/octet-stream' --data-binary "@$3" "$1/api/v1/gems"
}

push_helm() {
    mkdir -p sample
    printf '%s\n' 'apiVersion: v2' 'name: sample' "version: $2" >sample/Chart.yaml
    tar --owner=0 --group=0 -czf "$3" sample/Chart.yaml
    http -T "$3" "$1/$(package_path helm "$2")"
}

# Makes the OpenPGP key `compat`, and has the apt plugins that start later sign with it. The caller ends gpg's agent.
make_signing_key() {
    export GNUPGHOME=$scratch/gnupg GOSSAMER_APT_SIGNING_KEY=$scratch/apt.asc
    mkdir -m 700 "$GNUPGHOME"
    # Older than the clock that `record` sets back.
    echo 'faked-system-time 20240101T000000!' >"$GNUPGHOME/gpg.conf"
    gpg --quiet --batch --passphrase '' --quick-generate-key compat rsa2048 sign never
    (umask 077 && gpg --armor --export-secret-keys >"$GOSSAMER_APT_SIGNING_KEY")
    gpg --export >"$scratch/apt.gpg"
}
