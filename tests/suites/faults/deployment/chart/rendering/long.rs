//! The tests of the alert rules, run on the rules that the chart renders. `every_alert_has_a_passing_test` runs them on the
//! plain rules in every form.

use std::process::Command;

use tests::skips::skip;

use super::{EVERY_OPTION, JOB, monitoring_file, of_kind, render};
use crate::deployment::chart::helm::output;

/// One more case for the rules' tests, about the alert that only the chart has.
const NO_BACKUP: &str = r#"
  - interval: 1m
    input_series:
      - {series: 'weir_backup_success_timestamp_seconds{job="weir",instance="a"}', values: '0x1620 60x10'}
    alert_rule_test:
      - {alertname: WeirBackupMissing, eval_time: 25h}
      - alertname: WeirBackupMissing
        eval_time: 27h
        exp_alerts:
          - exp_labels: {job: "weir", severity: warning}
            exp_annotations:
              summary: No backup has succeeded.
              runbook: docs/operations/recovery.md#the-last-backup-is-old
      - {alertname: WeirBackupMissing, eval_time: 27h5m}
"#;

#[test]
#[ignore = "needs helm and promtool"]
fn the_rendered_alerts_fire_for_the_metrics_of_this_release() {
    let Some(objects) = render(EVERY_OPTION) else { return };
    if Command::new("promtool").arg("--version").output().is_err() {
        return skip("the Helm chart's alert rules: promtool is missing");
    }
    let rules = &of_kind(&objects, "PrometheusRule")[0]["spec"];
    let dir = tempfile::tempdir().unwrap();
    let cases = monitoring_file("alerts.test.yml") + NO_BACKUP;
    let cases = cases.replace("\"weir\"", &format!("\"{JOB}\""));
    std::fs::write(dir.path().join("alerts.test.yml"), cases).unwrap();
    std::fs::write(dir.path().join("alerts.yml"), rules.to_string()).unwrap();
    let mut promtool = Command::new("promtool");
    output(promtool.args(["test", "rules", "alerts.test.yml"]).current_dir(&dir)).unwrap();
}
