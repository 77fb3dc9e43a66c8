//! What only Weir has: the stored form and the password file. `tests/suites/faults/security/users.rs` compares the
//! rules themselves with a reference server.

use crate::*;

fn changed(user: User, rules: &str) -> User {
    user.changed(&rules.split(' ').collect::<Vec<_>>(), |_| false).unwrap()
}

#[test]
fn the_stored_form_stays_as_it_is() {
    let user = changed(User::default(), "on >x %R~a* &news +@read -xlen (~b) (+xadd %W~c )");
    let stored = "on\n#2d711642b726b04401627ca9fbac32f5c8530fb1903cc4db02258717921a4881\n%R~a*\n\
        resetchannels\n&news\n-@all\n+@read\n-xlen\n(~b resetchannels -@all)\n\
        (%W~c resetchannels -@all +xadd)";
    assert_eq!(user.encode(), stored.as_bytes());
    assert_eq!(User::decode(stored.as_bytes()), Ok(user));
    assert_eq!(User::initial().with_file(None).encode(), b"password-file\non\n~*\n&*\n+@all");
}

#[test]
fn a_rule_for_a_command_covers_its_newer_relatives() {
    let may = |rules: &str, name: &str| {
        let command = Command::named(name).unwrap();
        let request = Request { command, first_argument: None, objects: Vec::new() };
        changed(User::default(), rules).check(&request).is_ok()
    };
    for name in ["xaddall", "xschedule"] {
        assert!(may("+xadd", name) && !may("+@all -xadd", name), "{name}");
    }
    assert!(may("+xclaim", "xextend") && !may("+xadd", "xunschedule"));
    assert!(!may("+@read -xrange", "xscheduled") && !may("+@read -xrange", "xgroup|holds"));
    assert!(!may("+xgroup -xgroup|setpolicy", "xgroup|pause"));
    assert!(!may("+xadd -xschedule", "xschedule") && !may("+xschedule", "xadd"));
}

#[test]
fn every_accepted_sequence_of_rules_can_be_stored_and_read() {
    let rules = [
        "%R~*",
        "%W~*",
        "%RW~*",
        "~*",
        "~a)",
        "~",
        "%r",
        "&*",
        "&(",
        "(~a) ~b)",
        "()",
        "+select|0)",
        "-@all",
        "+config|get",
        "nopass",
        ">\n",
        "reset",
    ];
    let count = rules.len();
    for number in 0..count.pow(3) {
        let picked = [number, number / count, number / count / count].map(|at| rules[at % count]);
        let Ok(user) = User::default().changed(&picked, |_| false) else { continue };
        assert_eq!(User::decode(&user.encode()).unwrap().rules(), user.rules(), "{picked:?}");
    }
}

#[test]
fn the_password_file_counts_until_a_rule_changes_the_passwords() {
    let admitted = |rules| {
        let stored = changed(User::initial().with_file(Some(&[b"old".to_vec()])), rules).encode();
        let user = User::decode(&stored).unwrap();
        ["old", "new", "set"]
            .map(|password| user.admits(Some(password.as_bytes()), || password == "new"))
    };
    assert_eq!(admitted("-flushall"), [false, true, false]);
    assert_eq!(admitted(">set"), [true, false, true]);
    assert_eq!(admitted("resetpass >set"), [false, false, true]);
    assert_eq!(admitted("off"), [false; 3]);
}

#[test]
fn the_rules_of_a_user_are_bounded() {
    let long = |letter: &str| [format!("~{}", letter.repeat(10_000))];
    let user = User::default().changed(&long("a"), |_| false).unwrap();
    assert_eq!(user.changed(&long("b"), |_| false), Err(RuleError::TooLong(16_384)));
}

#[test]
fn a_misplaced_password_is_secret_too() {
    let rules = [">p", "p", "(>p)", "~* +@all >p", "ON", "(~a +get)"];
    assert_eq!(
        rules.map(|rule| is_secret(rule.as_bytes())),
        [true, true, true, true, false, false]
    );
}
