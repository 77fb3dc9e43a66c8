//! Disks and files that are full, damaged, old or cut off from power.

mod bad_data;
mod damage;
mod disk_full;
mod lost_blocks;
mod power_cut;
mod two_histories;
mod verify;
