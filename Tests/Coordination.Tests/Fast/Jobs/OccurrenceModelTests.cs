namespace AspireRedis.Coordination.Tests.Fast.Jobs;

/// <summary>Compares the occurrences of a job with a model that reads a wall clock once a minute, and that does not use Cronos.</summary>
public sealed class OccurrenceModelTests : OccurrenceModelTestBase
{
    /// <summary>These zones have negative summer time, or change at midnight, by 30 minutes or by two hours.</summary>
    [Fact]
    public void Job_schedule_matches_the_reference_model_in_unusual_time_zones()
    {
        string[] zones = ["Europe/Dublin", "Africa/Casablanca", "America/Santiago", "America/Nuuk", "Australia/Lord_Howe", "Antarctica/Troll"];

        Assert.InRange(Check(zones.Select(TimeZoneInfo.FindSystemTimeZoneById)), 8, 12);
    }
}
