//! `weir certs create` and `weir config` as a certificate authority. OpenSSL judges what they write.

use std::process::Command;

use tests::cluster::Deployment;

/// Runs `openssl` in the operator's directory, and returns whether it succeeds.
pub(crate) fn openssl(deployment: &Deployment, line: &str) -> bool {
    let mut command = Command::new("openssl");
    command.current_dir(deployment.path(".")).args(line.split_whitespace());
    command.output().expect("openssl is installed").status.success()
}

/// Makes `ca.pem` and `ca.key` as a company would.
fn own_authority(deployment: &Deployment, options: &str) {
    let line = "req -x509 -nodes -keyout ca.key -out ca.pem -addext keyUsage=keyCertSign";
    assert!(openssl(deployment, &format!("{line} {options}")));
}

fn is_valid_for(deployment: &Deployment, node: u64, name: &str) -> bool {
    openssl(
        deployment,
        &format!("verify -CAfile ca.pem -verify_hostname {name} node-{node}/server.pem"),
    )
}

#[test]
#[ignore = "needs OpenSSL"]
fn shared_names_stay_in_the_certificates_of_new_nodes_and_renewals() {
    let deployment = Deployment::empty().unwrap();
    deployment
        .assert_refused("config init --dir . --hosts a --insecure --shared-name all", "--insecure");
    deployment
        .run("config init --dir . --hosts a,b --shared-name all --shared-name Q.example")
        .unwrap();
    deployment.run("config add --dir . --hosts c").unwrap();
    assert!(is_valid_for(&deployment, 3, "all") && is_valid_for(&deployment, 3, "c"));
    deployment.run("certs create --dir .").unwrap();
    assert!((1..=3).all(|node| is_valid_for(&deployment, node, "q.example")));
    deployment.run("certs create --dir . --shared-name other").unwrap();
    assert!(is_valid_for(&deployment, 1, "other") && !is_valid_for(&deployment, 1, "all"));
    deployment.assert_refused("certs create --dir . --shared-name all:6381", "names no port");
    deployment
        .assert_refused("certs create --dir . --shared-name node-1.peer.weir", "to its peers");
}

#[test]
#[ignore = "needs OpenSSL"]
fn nothing_is_signed_with_the_key_of_a_replaced_authority() {
    let deployment = Deployment::empty().unwrap();
    deployment.run("config init --dir . --hosts a --tls").unwrap();
    deployment.run("certs create --dir new --hosts a").unwrap();
    let read = |name| std::fs::read(deployment.path(name)).unwrap();
    let old = read("ca.pem");
    let before = read("node-1/peer.pem");
    std::fs::write(deployment.path("ca.pem"), read("new/ca.pem")).unwrap();
    for line in ["certs create --dir .", "config add --dir . --hosts b"] {
        deployment.assert_refused(line, "the key does not belong to the certificate");
    }
    assert!(read("node-1/peer.pem") == before && !deployment.path("node-2").exists());
    // While both authorities are trusted, the key chooses between them.
    std::fs::write(deployment.path("ca.pem"), [old, read("new/ca.pem")].concat()).unwrap();
    std::fs::write(deployment.path("ca.key"), read("new/ca.key")).unwrap();
    deployment.run("config add --dir . --hosts b").unwrap();
    assert!(openssl(&deployment, "verify -CAfile new/ca.pem node-2/peer.pem"));
}

#[test]
#[ignore = "needs OpenSSL"]
fn an_authority_of_any_name_signs_certificates_that_verify() {
    let deployment = Deployment::empty().unwrap();
    for options in [
        "-newkey rsa:2048 -subj /DC=com/DC=corp/CN=ca",
        "-newkey ec -pkeyopt ec_paramgen_curve:P-384 -subj /OU=a/OU=b+O=c/CN=ca",
    ] {
        own_authority(&deployment, options);
        deployment.run("certs create --dir . --hosts a").unwrap();
        assert!(is_valid_for(&deployment, 1, "a"), "{options}");
        assert!(
            openssl(&deployment, "verify -CAfile ca.pem -x509_strict node-1/peer.pem"),
            "{options}"
        );
    }
}

#[test]
#[ignore = "needs OpenSSL"]
fn no_certificate_is_written_unless_all_verify() {
    let deployment = Deployment::empty().unwrap();
    let key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256";
    own_authority(
        &deployment,
        &format!("{key} -subj /CN=ca -addext nameConstraints=excluded;DNS:b"),
    );
    deployment.assert_refused("certs create --dir . --hosts a,b", "that it signs for b");
    assert!(!deployment.path("node-1").exists());
}
